#!/usr/bin/env bash
# Makes OUT/wordpress.tar and OUT/mariadb.tar, the images of examples/blog for `ctr --namespace k8s.io images import`, unless OUT has
# them already.
#
# Usage: build.sh OUT. Needs the packages of Debian 12 in PACKAGES.
set -euo pipefail
umask 022

PACKAGES=(wordpress wordpress-theme-twentytwentyone apache2 libapache2-mod-php php-xml mariadb-server-core mariadb-client)
HERE=$(realpath "$(dirname "$0")")
FILES=$HERE/../../../examples/blog/images

# shellcheck source=/dev/null
source "$HERE/../images.sh"

# copy NAME [OPTION...] PATH...: copies files of this system into the directory NAME. The options are those of tar.
copy() {
  local arguments=("${@:2}")
  tar --create --dereference --hard-dereference --directory=/ "${arguments[@]#/}" | tar --extract --directory="$work/$1"
}

# begin NAME USER ID PROGRAM...: makes the directory NAME with a user, a shell, the programs and their libraries.
begin() {
  local root=$work/$1 programs=("${@:4}" /bin/{cat,ls,sh,sleep}) libraries
  mkdir -p "$root"/{etc,tmp}
  chmod 1777 "$root/tmp"
  echo "$2:x:$3:$3::/tmp:/bin/sh" >"$root/etc/passwd"
  echo "$2:x:$3:" >"$root/etc/group"
  mapfile -t libraries < <(libraries_of "${programs[@]}")
  copy "$1" "${programs[@]}" "${libraries[@]}"
  install -D "$FILES/start-$1.sh" "$root/usr/local/bin/start-$1.sh"
}

# finish NAME TAG ID
finish() {
  write_image "$1" "registry.example/$1:$2" \
    "{\"User\": \"$3:$3\", \"Env\": [\"PATH=/usr/local/bin:/usr/sbin:/usr/bin:/bin\"], \"Entrypoint\": [\"start-$1.sh\"]}"
}

wordpress_image() {
  local root=$work/wordpress site=/usr/share/wordpress modules interface
  mapfile -t modules < <(awk '$1 == "LoadModule" { print $3 }' "$FILES/apache.conf")
  begin wordpress www-data 33 /usr/sbin/apache2 /usr/bin/php /bin/{mkdir,rm} "${modules[@]}" \
    /usr/lib/php/20220829/{ctype,mysqli,mysqlnd,opcache,xml}.so
  # No browser visits this image, so it needs none of the editor's scripts.
  copy wordpress --exclude='js/dist/*.js' --exclude=js/tinymce --exclude=akismet --exclude=.htaccess --exclude=certificates \
    "$site" /etc/mime.types /usr/share/zoneinfo/{UTC,zone.tab}
  for interface in apache2 cli; do
    mkdir -p "$root/etc/php/8.2/$interface"
    printf '%s\n' zend_extension=opcache extension={ctype,mysqlnd,mysqli,xml} >"$root/etc/php/8.2/$interface/php.ini"
  done
  install -D -m 644 -t "$root/etc/blog" "$FILES"/{apache.conf,install.php}
  install -D -m 644 -t "$root$site" "$FILES/wp-config.php"
  install -D -m 644 -t "$root$site/wp-content/mu-plugins" "$FILES/container.php" "$HERE/stamp.php"
  ln -s /data/uploads "$root$site/wp-content/uploads"
  finish wordpress 6.1 33
}

mariadb_image() {
  begin mariadb mysql 999 /usr/sbin/mariadbd /usr/bin/{dirname,expr,mariadb,mariadb-dump,my_print_defaults} /bin/{chmod,mkdir,mv,rm,sed,sync,uname}
  copy mariadb /usr/bin/mariadb-install-db /usr/share/mysql/{charsets,english,*.sql}
  echo '!includedir /etc/mysql/conf.d/' >"$work/mariadb/etc/my.cnf"
  mkdir -p "$work/mariadb/etc/mysql/conf.d"
  finish mariadb 10.11 999
}

[ $# = 1 ] || fail "usage: $0 OUT"
mkdir -p "$1"
out=$(realpath "$1")
# Tests run in several processes.
exec 9<"$out"
flock 9
versions=$(dpkg-query --show --showformat='${db:Status-Status} ${Version}\n' "${PACKAGES[@]}") || true
[ "$(grep -c ^installed <<<"$versions")" = ${#PACKAGES[@]} ] || fail "install the packages ${PACKAGES[*]}"
# The stamp is written last. It covers the versions, because check-copy.sh opens the image's data with the MariaDB of this system.
stamp=$(cat - "$0" "$HERE"/{../images.sh,stamp.php} "$FILES"/* <<<"$versions" | sha256sum)
if [ -f "$out/wordpress.tar" ] && [ -f "$out/mariadb.tar" ] && grep -qsxF "$stamp" "$out/stamp"; then exit 0; fi
rm -f "$out/stamp"

work=$(mktemp -d)
trap 'rm -rf "$work"' EXIT
# shellcheck disable=SC2034 # write_image reads it.
architecture=$(dpkg --print-architecture)
wordpress_image
mariadb_image
echo "$stamp" >"$out/stamp"
