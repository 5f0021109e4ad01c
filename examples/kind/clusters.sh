#!/usr/bin/env bash
# Builds the operator's image, and starts a kind cluster with that image for each argument. up.sh runs this script.
set -euo pipefail
cd "$(dirname "$0")/../.."

for program in docker kind; do
  command -v "$program" >/dev/null || { echo "$program is not on the PATH: docs/getting-started/kind.md says how to install it" >&2; exit 1; }
done
existing=$(kind get clusters 2>/dev/null)
for name; do
  if grep -qx "$name" <<<"$existing"; then
    echo "the kind cluster $name exists: delete it with 'kind delete clusters $name', and start again" >&2
    exit 1
  fi
done

# The chart runs this image by default.
image=hanse-operator:$(sed -n 's/^appVersion: //p' charts/hanse/Chart.yaml)
docker build --file operator/Dockerfile --tag "$image" .
for name; do
  kind create cluster --name "$name" --wait 5m
  kind load docker-image "$image" --name "$name"
done
