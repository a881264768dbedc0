#!/usr/bin/env bash
# Usage: check.sh DIRECTORY
# Lints the packages in DIRECTORY and the deployment files, and then runs the demo from the unpacked Debian
# package, outside the checkout. `cargo xtask dist` runs this script. A missing linter is listed as NOT RUN.
set -euo pipefail

packages=$(realpath "$1")
packaging=$(realpath "$(dirname "${BASH_SOURCE[0]}")")
work=$(mktemp -d)
trap 'rm -rf "$work"' EXIT
cd "$work"
unset "${!CONSIGN_@}"

dpkg-deb --extract "$packages"/consign_*.deb deb
mkdir tarball
tar --extract --strip-components=1 --directory tarball --file "$packages"/consign-*.tar.gz
consign=$work/deb/usr/bin/consign
status=0

# check NAME COMMAND... prints one line, and also the output of a command that fails.
check() {
    local name=$1
    shift
    if ! command -v "$1" >/dev/null; then
        printf '%-22s NOT RUN: %s is not installed\n' "$name" "$1"
    elif "$@" >output 2>&1; then
        printf '%-22s ok\n' "$name"
    else
        printf '%-22s FAILED\n' "$name"
        cat output
        status=1
    fi
}

check checksums env --chdir "$packages" sha256sum --check SHA256SUMS
check 'tarball binary' cmp tarball/bin/consign "$consign"
check 'Debian package' lintian --fail-on error,warning "$packages"/consign_*.deb
check 'shell scripts' shellcheck "$packaging"/*.sh "$packaging"/debian/{postinst,prerm,postrm}

# systemd-analyze requires the program to exist. The threshold is an exposure of 1.5 out of 10.
sed "s,^ExecStart=consign,ExecStart=$consign," deb/usr/lib/systemd/system/consign.service >consign.service
check 'systemd unit' systemd-analyze verify --man=no --recursive-errors=no ./consign.service
check 'systemd sandbox' systemd-analyze security --offline=yes --threshold=15 ./consign.service

check Containerfile dockerfile-utils lint "$packaging/Containerfile"
# Compose is a program of its own, or a plugin of docker.
compose=(docker-compose)
if ! command -v docker-compose >/dev/null && docker compose version >/dev/null 2>&1; then
    compose=(docker compose)
fi
check 'Compose file' "${compose[@]}" --file "$packaging/compose.yaml" config
check 'Kubernetes manifest' kubernetes-validate --strict "$packaging/kubernetes.yaml"

# `migrate --print` validates the whole config, but opens only the database. Local files replace the database
# and the mounted token, so that the check connects to nothing.
(umask 077 && echo 0123456789abcdef >token && touch empty.db)
sed -n '/^  consign.toml: |$/,/^---$/{/^    /p}' "$packaging/kubernetes.yaml" |
    sed "s,/run/secrets/consign/dashboard-token,$work/token," >kubernetes.toml
check 'Kubernetes config' env DATABASE_URL="sqlite:$work/empty.db" AMQP_URL=amqp://unused.invalid \
    "$consign" migrate --print --config kubernetes.toml
mapfile -t variables < <(sed -n "s,/var/lib/consign/dashboard.token,$work/token,; s/^ *- \(CONSIGN__\)/\1/p" \
    "$packaging/compose.yaml")
check 'Compose config' env "${variables[@]}" CONSIGN__STORE__URL="sqlite:$work/empty.db" \
    "$consign" migrate --print --config "$packaging/../examples/points/consign.postgres.toml"

check demo "$consign" demo --events 500 --json
exit $status
