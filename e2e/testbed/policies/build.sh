#!/usr/bin/env bash
# Writes into OUT the program `policies`, which enforces NetworkPolicies.
#
# Usage: build.sh OUT. Needs Go and a Go module proxy.
set -euo pipefail

# The settings of e2e/src/testbed.rs, so that both builds share Go's cache.
export CGO_ENABLED=0 GOFLAGS="-trimpath -buildvcs=false" GOTOOLCHAIN=local GOWORK=off

mkdir -p "${1:?usage: $0 OUT}"
out=$(realpath "$1")
cd "$(dirname "$0")"
go build '-gcflags=all=-dwarf=false -l' '-gcflags=std=-dwarf=false' -ldflags='-s -w' -o "$out" .
