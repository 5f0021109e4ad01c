#!/usr/bin/env bash
# Opens a temporary copy of a data directory of examples/blog, checks all tables, and prints the number of published posts.
# Fails if MariaDB cannot recover the copy, or if a table is not OK. DATADIR must not change while it is copied.
#
# Usage: check-copy.sh DATADIR. Needs Debian's packages mariadb-server-core and mariadb-client.
set -euo pipefail
PATH=$PATH:/usr/sbin

fail() {
  echo "$1" >&2
  [ ! -f "$work/log" ] || tail -n 30 "$work/log" >&2
  exit 1
}

sql() { mariadb --no-defaults --socket="$work/socket" --batch --skip-column-names --execute="$1"; }

clean_up() {
  if [ -n "$server" ]; then { kill -KILL "$server" && wait "$server"; } 2>/dev/null || true; fi
  rm -rf "$work"
}

work=$(mktemp -d) server=
trap clean_up EXIT
[ $# = 1 ] || fail "usage: $0 DATADIR"
[ -f "$1/ibdata1" ] || fail "$1 is not a data directory of MariaDB: it has no ibdata1"
cp -r "$1/." "$work/data"

mariadbd --no-defaults --user="$(id -un)" --datadir="$work/data" --socket="$work/socket" --tmpdir="$work" --skip-networking \
  --skip-grant-tables --innodb-buffer-pool-size=32M --innodb-log-file-size=16M --aria-recover-options=OFF >"$work/log" 2>&1 &
server=$!
deadline=$((SECONDS + 120))
until sql 'DO 1' 2>/dev/null; do
  kill -0 "$server" 2>/dev/null || { server=; fail "MariaDB failed to open the copy of $1"; }
  [ $SECONDS -lt $deadline ] || fail "MariaDB has not opened the copy of $1 within two minutes"
  sleep 0.1
done

tables=$(sql "SELECT GROUP_CONCAT('\`', table_schema, '\`.\`', table_name, '\`') FROM information_schema.tables
  WHERE table_type NOT LIKE '%VIEW' AND table_schema != 'performance_schema'") || fail "failed to list the tables of $1"
report=$(sql "CHECK TABLE $tables") || fail "failed to check the tables of $1"
if grep -vP '\tstatus\tOK$' <<<"$report" >&2; then fail "a table of $1 is not OK"; fi
sql "SELECT COUNT(*) FROM wordpress.wp_posts WHERE post_type = 'post' AND post_status = 'publish'"
