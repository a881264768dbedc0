#!/usr/bin/env bash
# Usage: debian.sh DIRECTORY
# Installs, upgrades, removes and purges the Debian package of DIRECTORY in a copy of the folder `base`, and then
# installs the tarball there. systemd does not run, so the script starts the unit's command itself.
set -euxo pipefail
# shellcheck source=packaging/checks/example.sh
. "$(dirname "${BASH_SOURCE[0]}")/example.sh"

root=$PWD/system
state=$root/var/lib/consign
environment=$root/etc/consign/environment
enabled=$root/etc/systemd/system/multi-user.target.wants/consign.service
cp --archive base "$root"
mount --types proc proc "$root/proc"

enter=(env --ignore-environment PATH=/usr/local/bin:/usr/sbin:/usr/bin DEBIAN_FRONTEND=noninteractive chroot)
inside() { "${enter[@]}" "$root" "$@"; }
apt_get() { inside apt-get --quiet --yes --no-install-recommends "$@"; }
installed_version() { inside dpkg-query --show --showformat "\${Version}" consign; }

start_service() {
    local command
    read -ra command < <(sed -n 's/^ExecStart=//p' "$root$1/lib/systemd/system/consign.service")
    "${enter[@]}" --userspec consign:consign "$root" "${command[@]}" &
    service=$!
}

stop_service() {
    kill "$service"
    wait "$service"
}

# The package to upgrade from is this one with a lower version, and a file that the upgrade must delete.
cp "$1"/consign_*.deb "$root/srv/current.deb"
version=$(dpkg-deb --field "$root/srv/current.deb" Version)
dpkg-deb --raw-extract "$root/srv/current.deb" earlier
sed -i 's/^Version: .*/&~earlier/' earlier/DEBIAN/control
touch earlier/usr/share/consign/obsolete
dpkg-deb -Znone --build earlier "$root/srv/earlier.deb"

: 'Install. The base has only what the dependencies add, so the demo fails if one is missing.'
apt_get update
apt_get install /srv/earlier.deb
test "$(installed_version)" = "$version~earlier"
test "$(stat -c '%a %u' "$environment")" = '600 0'
test ! -L "$enabled"
account=$(inside getent passwd consign)
[[ $account == *:/var/lib/consign:/usr/sbin/nologin ]]
"${enter[@]}" --userspec consign:consign "$root" consign demo --events 500 --json

: 'Configure and start the service.'
write_example "$root/etc/consign"
echo CONSIGN_LOG=debug >>"$environment"
inside install -d -o consign -g consign -m 750 /var/lib/consign
systemctl --root "$root" enable consign
start_service /usr
pay_order "$state" 1
sha256sum "$environment" >environment.sum
sha256sum "$root/etc/consign/consign.toml" >config.sum

: 'Upgrade. The old process keeps working, and the new one continues with its data.'
apt_get install /srv/current.deb
test "$(installed_version)" = "$version"
test ! -e "$root/usr/share/consign/obsolete"
changed=$(inside dpkg --verify consign)
[[ $changed == '??5?????? c /etc/consign/environment' ]]
sha256sum --check environment.sum config.sum
test -L "$enabled"
pay_order "$state" 2
stop_service
start_service /usr
pay_order "$state" 3
stop_service

: 'Remove. The settings stay.'
apt_get remove consign
test ! -e "$root/usr/bin/consign"
sha256sum --check environment.sum config.sum

: 'Purge. The config, the user and the data stay.'
apt_get purge consign
test -z "$(find "$root/usr" -name '*consign*')"
test ! -e "$environment"
test ! -L "$enabled"
sha256sum --check config.sum
test "$(inside getent passwd consign)" = "$account"
has_points "$state" 300

: 'Install next to systemd, which provides systemd-sysusers itself.'
apt_get install systemd systemd-standalone-sysusers-
apt_get install /srv/current.deb
inside systemd-analyze verify --man=no --recursive-errors=no consign.service
test ! -L "$enabled"
apt_get purge consign

: 'Install the tarball as docs/install.md does.'
inside userdel consign
tar --extract --file "$1"/consign-*.tar.gz --directory "$root/usr/local" --strip-components=1 --no-overwrite-dir
inside systemd-sysusers consign.conf
inside systemd-analyze verify --man=no --recursive-errors=no consign.service
inside chown --recursive consign:consign /var/lib/consign
start_service /usr/local
pay_order "$state" 4
stop_service
