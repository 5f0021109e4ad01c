#!/bin/sh
# Creates the database and its user at the first start, and runs MariaDB with the arguments as flags.
set -eu

# The root of a volume may belong to another user, and may hold lost+found.
DATA=/var/lib/mysql/data

quote() { printf "'%s'" "$(printf %s "$1" | sed "s/['\\\\]/&&/g")"; }

# PID 1 ignores a signal for which it has no handler.
trap 'exit 143' TERM

if [ ! -d $DATA ]; then
  # The directory gets its name last, so that an interrupted first start begins again.
  rm -rf $DATA.new
  mariadb-install-db --datadir=$DATA.new --cross-bootstrap --skip-test-db --auth-root-authentication-method=normal "$@"
  mariadbd --datadir=$DATA.new --bootstrap "$@" <<END
DELETE FROM mysql.global_priv WHERE host != 'localhost';
FLUSH PRIVILEGES;
ALTER USER root@localhost IDENTIFIED BY $(quote "$MARIADB_ROOT_PASSWORD");
CREATE DATABASE \`$MARIADB_DATABASE\`;
GRANT ALL ON \`$MARIADB_DATABASE\`.* TO $(quote "$MARIADB_USER")@'%' IDENTIFIED BY $(quote "$MARIADB_PASSWORD");
END
  mv $DATA.new $DATA
  sync "${DATA%/*}"
fi
exec mariadbd --datadir=$DATA "$@"
