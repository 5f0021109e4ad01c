#!/usr/bin/env bash
# Writes into OUT the CSI driver `storage`, the `snapshot-controller` of Kubernetes, and the CRDs of snapshots in `crds.yaml`.
#
# Usage: build.sh OUT. Needs Go and a Go module proxy.
set -euo pipefail

# The settings of e2e/src/testbed.rs, so that both builds share Go's cache.
export CGO_ENABLED=0 GOFLAGS="-trimpath -buildvcs=false" GOTOOLCHAIN=local GOWORK=off
SNAPSHOTTER=github.com/kubernetes-csi/external-snapshotter

mkdir -p "${1:?usage: $0 OUT}"
out=$(realpath "$1")
cd "$(dirname "$0")"
go build '-gcflags=all=-dwarf=false -l' '-gcflags=std=-dwarf=false' -ldflags='-s -w' -o "$out" . $SNAPSHOTTER/v8/cmd/snapshot-controller
cat "$(go list -m -f '{{.Dir}}' $SNAPSHOTTER/client/v8)"/config/crd/*snapshot.storage.k8s.io_*.yaml >"$out/crds.yaml"
