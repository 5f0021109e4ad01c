#!/usr/bin/env bash
# Chains a primary whose clock is 10 s ahead, a follower and a second instance. Prints what QUERY says before and after the primary's loss.
set -euo pipefail
PATH=/usr/lib/postgresql/15/bin:$PATH
work=$(mktemp -d)
cd "$work"
trap 'for server in */; do pg_ctl stop -D "$server" -m immediate >&2 || true; done; rm -rf "$work"' EXIT

sql() { psql -h "$work/.db-$1" -Atc "$2" postgres; }
start() { pg_ctl start -D "$1" -l "$1.log" -o "-k $work/.db-$1 -c listen_addresses= -c wal_receiver_timeout=2s" >&2; }

# The directories of the sockets. The query knows the source by the end of its name.
mkdir .db-primary .db-follower .db-second
initdb --no-sync --auth=trust primary >&2
LD_PRELOAD=$(echo /usr/lib/*/faketime/libfaketime.so.1) FAKETIME=+10 start primary
sql primary 'CREATE ROLE hanse_replica LOGIN REPLICATION' >&2
pg_basebackup -h "$work/.db-primary" -U hanse_replica -D follower -R -c fast
# The follower has quoted values, as CloudNativePG writes them, and follows a switch of the timeline within one connection.
echo "primary_conninfo = 'user=''hanse_replica'' host=$work/.db-primary'" >>follower/postgresql.auto.conf
pg_ctl stop -D primary >&2
touch primary/standby.signal
LD_PRELOAD=$(echo /usr/lib/*/faketime/libfaketime.so.1) FAKETIME=+10 start primary
start follower
until [ "$(sql follower 'SELECT status FROM pg_stat_wal_receiver')" = streaming ]; do [ $SECONDS -lt 120 ]; done
pg_ctl promote -D primary >&2
until [ "$(sql follower 'SELECT received_tli FROM pg_stat_wal_receiver')" = 2 ]; do [ $SECONDS -lt 120 ]; done
pg_basebackup -h "$work/.db-follower" -D second -R -c fast
start second
sql primary 'CREATE TABLE orders AS SELECT 1' >&2
until sql second 'TABLE orders' >&2; do [ $SECONDS -lt 120 ]; done
sql follower "SELECT 'follower connected=' || connected || ' fresh=' || (age BETWEEN 0 AND 9) FROM ($QUERY) AS gauges"

pg_ctl stop -D primary -m immediate >&2
# The copy ages for longer than the primary's clock was ahead.
sleep 12
for server in follower second; do
  sql $server "SELECT '$server connected=' || connected || ' old=' || (age >= 12) FROM ($QUERY) AS gauges"
done
