#!/usr/bin/env bash
# Makes OUT/etcd.tar and OUT/rabbitmq.tar, the images of the charts in this directory.
#
# Usage: build.sh OUT. Needs the packages busybox, etcd-server, etcd-client and rabbitmq-server of Debian 12.
set -euo pipefail
umask 022

HERE=$(realpath "$(dirname "$0")")

# shellcheck source=/dev/null
source "$HERE/../images.sh"

# begin NAME PROGRAM...: makes the directory NAME with a user, BusyBox, the programs and their libraries.
begin() {
  local root=$work/$1 programs=("${@:2}" /bin/busybox) libraries applet
  mkdir -p "$root"/{etc,tmp}
  chmod 1777 "$root/tmp"
  echo "$1:x:1001:1001::/tmp:/bin/sh" >"$root/etc/passwd"
  mapfile -t libraries < <(libraries_of "${programs[@]}" | grep -v ':$')
  cp --parents --dereference --target-directory="$root" "${programs[@]}" "${libraries[@]}"
  for applet in $(busybox --list | grep -vx busybox); do ln -s busybox "$root/bin/$applet"; done
}

# finish NAME TAG PATH
finish() {
  write_image "$1" "registry.example/$1:$2" "{\"User\": \"1001\", \"Env\": [\"PATH=$3:/bin\", \"HOME=/tmp\", \"LANG=C.UTF-8\"]}"
}

[ $# = 1 ] || fail "usage: $0 OUT"
mkdir -p "$1"
# shellcheck disable=SC2034 # write_image reads both.
out=$(realpath "$1") architecture=$(dpkg --print-architecture)
work=$(mktemp -d)
trap 'rm -rf "$work"' EXIT

begin etcd /usr/bin/{etcd,etcdctl}
finish etcd 3.4 /usr/bin

begin rabbitmq /usr/lib/erlang/erts-*/bin/{beam.smp,epmd,erlexec,erl_child_setup,inet_gethost} /usr/lib/erlang/lib/crypto-*/priv/lib/crypto.so
tar --create --directory=/ usr/lib/{erlang,rabbitmq,locale/C.utf8} | tar --extract --directory="$work/rabbitmq"
install -D "$HERE/queue.escript" "$work/rabbitmq/usr/local/bin/queue"
ln -s "$(echo /usr/lib/rabbitmq/lib/*/plugins)" "$work/rabbitmq/plugins"
finish rabbitmq 3.10 /usr/local/bin:/usr/lib/rabbitmq/bin:/usr/lib/erlang/bin
