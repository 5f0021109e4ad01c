#!/usr/bin/env bash
# Makes what a machine without a registry needs to run CloudNativePG, unless OUT has it already:
#
#   OUT/operator.tar, OUT/postgresql.tar   images, for `ctr --namespace k8s.io images import`
#   OUT/operator.yaml                      the operator with its CRDs, RBAC and webhooks, for `kubectl apply --server-side -f`
#
# Usage: [KUBECTL=PROGRAM] build.sh OUT. Needs Go, a Go module proxy and Debian's package postgresql-15.
set -euo pipefail
umask 022

MODULE=github.com/cloudnative-pg/cloudnative-pg
VERSION=1.30.2
# The module's own go.sum pins its dependencies.
CHECKSUM=h1:l/7my8Oz98KxP/lXd0RHSfXLhaQH0avJeKiMIK151iM=
POSTGRESQL=15
OPERATOR_IMAGE=registry.example/cloudnative-pg:$VERSION
POSTGRESQL_IMAGE=registry.example/postgresql:$POSTGRESQL
PROGRAMS=/usr/lib/postgresql/$POSTGRESQL/bin

# The settings of e2e/src/testbed.rs, so that both builds share Go's cache.
export CGO_ENABLED=0 GOFLAGS="-trimpath -buildvcs=false" GOTOOLCHAIN=local GOWORK=off
COMPILER_FLAGS=('-gcflags=all=-dwarf=false -l' '-gcflags=std=-dwarf=false')

FUNCTIONS=$(dirname "$0")/../images.sh
# shellcheck source=/dev/null
source "$FUNCTIONS"

# Prints the directory of the module.
download() {
  local report
  report=$(go -C "$work" mod download -json "$MODULE@v$VERSION") || fail "failed to download $MODULE: $report"
  grep -qF "\"Sum\": \"$CHECKSUM\"" <<<"$report" || fail "$MODULE does not have the checksum $CHECKSUM: $report"
  sed -n 's/^\t"Dir": "\(.*\)",$/\1/p' <<<"$report"
}

operator_image() {
  # The operator learns from the names in /operator which architectures it supports.
  local manager=operator/manager_$architecture
  GOGC=800 GOMEMLIMIT=2560MiB go -C "$sources" build "${COMPILER_FLAGS[@]}" -ldflags='-s -w' -o "$work/operator/$manager" ./cmd/manager
  ln -s "$manager" "$work/operator/manager"
  write_image operator "$OPERATOR_IMAGE" '{"User": "65532:65532", "Entrypoint": ["/manager"]}'
}

postgresql_image() {
  local root=$work/postgresql programs libraries
  programs=(
    "$PROGRAMS"/{initdb,pg_basebackup,pg_controldata,pg_ctl,pg_isready,pg_rewind,postgres,psql}
    "${PROGRAMS%/*}"/lib/{dict_snowball,libpqwalreceiver,plpgsql}.so
    /bin/{cat,sh,sleep}
  )
  mapfile -t libraries < <(libraries_of "${programs[@]}")
  mkdir -p "$root"/{etc,tmp}
  chmod 1777 "$root/tmp"
  tar --create --dereference --hard-dereference --exclude=man --exclude=localtime --exclude=posix --exclude=right --directory=/ \
    "${programs[@]#/}" "${libraries[@]#/}" "usr/share/postgresql/$POSTGRESQL" usr/share/zoneinfo | tar --extract --directory="$root"
  echo 'postgres:x:26:26::/var/lib/postgresql:/bin/sh' >"$root/etc/passwd"
  echo 'postgres:x:26:' >"$root/etc/group"
  write_image postgresql "$POSTGRESQL_IMAGE" "{\"User\": \"26:26\", \"Env\": [\"PATH=$PROGRAMS:/bin\"], \"Cmd\": [\"sh\"]}"
}

manifest() {
  cp -r --no-preserve=mode "$sources/config" "$work/config"
  # Without an election, the operator does not wait for its old lease after a reboot. Without a limit of CPU, it starts in a second.
  cat >"$work/kustomization.yaml" <<END
resources: [config/default]
images: [{name: controller, newName: ${OPERATOR_IMAGE%:*}, newTag: "$VERSION"}]
patches:
- target: {kind: Deployment}
  patch: |
    - {op: test, path: /spec/template/spec/containers/0/args/1, value: --leader-elect}
    - {op: remove, path: /spec/template/spec/containers/0/args/1}
    - {op: remove, path: /spec/template/spec/containers/0/resources}
    - {op: remove, path: /spec/template/spec/containers/0/livenessProbe}
    - {op: remove, path: /spec/template/spec/containers/0/startupProbe}
    - {op: add, path: /spec/template/spec/containers/0/readinessProbe/periodSeconds, value: 1}
    - {op: add, path: /spec/template/spec/containers/0/readinessProbe/timeoutSeconds, value: 5}
    - {op: replace, path: /spec/template/spec/containers/0/imagePullPolicy, value: Never}
END
  "${KUBECTL:-kubectl}" kustomize "$work" >"$out/operator.yaml"
}

[ $# = 1 ] || fail "usage: [KUBECTL=PROGRAM] $0 OUT"
mkdir -p "$1"
out=$(realpath "$1")
# Tests run in several processes.
exec 9<"$out"
flock 9
# The stamp is written last, and is void once either script changes.
stamp=$(cat "$0" "$FUNCTIONS" | sha256sum)
if [ -f "$out/operator.tar" ] && [ -f "$out/postgresql.tar" ] && [ -f "$out/operator.yaml" ] && grep -qsxF "$stamp" "$out/stamp"; then
  exit 0
fi
rm -f "$out/stamp"

[ -x "$PROGRAMS/postgres" ] || fail "$PROGRAMS/postgres is missing: install the package postgresql-$POSTGRESQL"
work=$(mktemp -d)
trap 'rm -rf "$work"' EXIT
architecture=$(go env GOARCH)
sources=$(download)
manifest
postgresql_image
operator_image
echo "$stamp" >"$out/stamp"
