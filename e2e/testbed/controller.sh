#!/usr/bin/env bash
# Builds a controller of another project from its Go module, unless OUT has it already:
#
#   OUT/controller      the program
#   OUT/crds.yaml       its CRDs, for `kubectl apply --server-side -f`
#   OUT/webhooks.yaml   its webhook configurations, if it has any
#
# Usage: controller.sh NAME OUT, where NAME is `flux`, `kueue` or `jobset`. Needs Go and a Go module proxy.
set -euo pipefail
shopt -s inherit_errexit

# The settings of e2e/src/testbed.rs, so that both builds share Go's cache.
export CGO_ENABLED=0 GOFLAGS="-trimpath -buildvcs=false" GOTOOLCHAIN=local GOWORK=off GOGC=800 GOMEMLIMIT=2560MiB

fail() {
  echo "$1" >&2
  exit 1
}

# download MODULE@VERSION CHECKSUM: prints the directory of the module. The module's own go.sum pins its dependencies.
download() {
  local report
  report=$(go -C "$work" mod download -json "$1") || fail "failed to download $1: $report"
  grep -qF "\"Sum\": \"$2\"" <<<"$report" || fail "$1 does not have the checksum $2: $report"
  sed -n 's/^\t"Dir": "\(.*\)",$/\1/p' <<<"$report"
}

# compile DIRECTORY PACKAGE: a downloaded module lacks its nested modules, so their published versions take their place.
compile() {
  grep -v '^replace .* => \./' "$1/go.mod" >"$work/build.mod"
  cat "$1/go.sum" >"$work/build.sum"
  go -C "$1" build -mod=mod -modfile="$work/build.mod" '-gcflags=all=-dwarf=false -l' '-gcflags=std=-dwarf=false' -ldflags='-s -w' \
    -o "$out/controller" "$2"
}

# The kustomize-controller watches the kinds of the source-controller too.
flux() {
  local kustomize sources
  kustomize=$(download github.com/fluxcd/kustomize-controller@v1.9.6 h1:XB+G3A0mky0j5uVHZWv4oSlS2RvZBoNIUhstIvY0JKE=)
  sources=$(download github.com/fluxcd/source-controller@v1.9.0 h1:5msg2yyjVYDULZos+2ve8MZzcSqTpusiXmrOeBhc9yY=)
  cat {"$kustomize","$sources"}/config/crd/bases/*.yaml >"$out/crds.yaml"
  compile "$kustomize" .
}

kueue() {
  local sources
  sources=$(download sigs.k8s.io/kueue@v0.19.2 h1:mPNzr37u0nwI7ikST5QQl5gg6EgtYOAvC9ZbTgywdN8=)
  cat "$sources"/config/components/crd/bases/*.yaml >"$out/crds.yaml"
  cat "$sources/config/components/webhook/manifests.yaml" >"$out/webhooks.yaml"
  compile "$sources" ./cmd/kueue
}

jobset() {
  local sources
  sources=$(download sigs.k8s.io/jobset@v0.12.0 h1:YYPuV0px8Ongq/RXmJg6V0w2UC67aiR+rCMD06vhQQQ=)
  cat "$sources"/config/components/crd/bases/*.yaml >"$out/crds.yaml"
  cat "$sources/config/components/webhook/manifests.yaml" >"$out/webhooks.yaml"
  compile "$sources" .
}

[[ $# = 2 && $1 =~ ^(flux|kueue|jobset)$ ]] || fail "usage: $0 flux|kueue|jobset OUT"
mkdir -p "$2"
out=$(realpath "$2")
# Tests run in several processes.
exec 9<"$out"
flock 9
# The stamp is written last, and is void once the controller's functions change.
stamp=$(declare -f compile "$1" | sha256sum)
if grep -qsxF "$stamp" "$out/stamp"; then exit 0; fi
rm -f "$out/stamp"
work=$(mktemp -d)
trap 'rm -rf "$work"' EXIT
"$1"
echo "$stamp" >"$out/stamp"
