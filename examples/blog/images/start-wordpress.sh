#!/bin/sh
# Waits for the database, installs the site at the first start, and runs Apache.
set -eu

# PID 1 ignores a signal for which it has no handler, and only `wait` lets a shell run the handler at once.
trap 'exit 143' TERM
mkdir -p /data/uploads
php /etc/blog/install.php &
wait $!
# After a crash, Apache may take another process of the pod for the owner of this file.
rm -f /tmp/apache.pid
exec apache2 -d /tmp -f /etc/blog/apache.conf -D FOREGROUND
