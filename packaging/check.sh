#!/usr/bin/env bash
# Usage: check.sh DIRECTORY | --tools
# Lints the packages in DIRECTORY and the deployment files, and then installs and runs the packages with the
# scripts in checks/. With --tools, it only checks that it could run. `cargo xtask dist` runs this script.
set -euo pipefail

packaging=$(realpath "$(dirname "${BASH_SOURCE[0]}")")
repository=$(dirname "$packaging")
# shellcheck source=packaging/tools.sh
. "$packaging/tools.sh"
require_tools
[ "$1" != --tools ] || exit 0

packages=$(realpath "$1")
work=$(mktemp -d)
trap 'rm -rf --one-file-system "$work"' EXIT
cd "$work"
mirror=${CONSIGN_DEBIAN_MIRROR:?set it to the URL of a Debian mirror, or run cargo xtask dist}
unset "${!CONSIGN_@}"

dpkg-deb --extract "$packages"/consign_*.deb deb
mkdir tarball
tar --extract --strip-components=1 --directory tarball --file "$packages"/consign-*.tar.gz
consign=$work/deb/usr/bin/consign
version=$("$consign" --version | cut -d ' ' -f 2)
status=0

# check NAME COMMAND... prints one line, and also the output of a command that fails.
check() {
    local name=$1
    shift
    if "$@" </dev/null >output 2>&1; then
        printf '%-22s ok\n' "$name"
    else
        printf '%-22s FAILED\n' "$name"
        cat output
        status=1
    fi
}

# check_isolated NAME COMMAND...
check_isolated() {
    check "$1" "${isolated[@]}" "${@:2}"
}

check checksums env --chdir "$packages" sha256sum --check SHA256SUMS
check 'release files' "$packaging/release-files.sh" release "$packages"
check 'tarball binary' cmp tarball/bin/consign \
    <(tar --extract --to-stdout --file "$packages"/command/consign-outbox-cli-linux-*.tgz package/consign)
check 'tarball version' diff <("$consign" version --json | jq .) \
    <(tarball/bin/consign version --json | jq '.features -= ["vendored-openssl"]')
check_isolated "glibc $GLIBC_MINIMUM" unshare --net "$packaging/checks/portable.sh" tarball/bin/consign
check versions "$packaging/checks/versions.sh" "$version"
check 'Debian package' lintian --fail-on error,warning "$packages"/consign_*.deb
check 'shell scripts' env --chdir "$repository" shellcheck --external-sources "$packaging"/{,checks/,vm/}*.sh \
    "$packaging"/consignctl "$packaging"/debian/{postinst,prerm,postrm} "$repository"/.ci/* .github/{setup,try-packages}.sh
check workflows env --chdir "$repository" actionlint

# systemd-analyze requires the program to exist. The threshold is an exposure of 1.5 out of 10.
sed "/^Exec/s,=consign,=$consign," deb/usr/lib/systemd/system/consign.service >consign.service
check 'systemd unit' systemd-analyze verify --man=no --recursive-errors=no ./consign.service
check 'systemd sandbox' systemd-analyze security --offline=yes --threshold=15 ./consign.service

check Containerfile dockerfile-utils lint "$packaging/Containerfile"
check 'Compose file' "${compose[@]}" --file "$packaging/compose.yaml" config
check 'Kubernetes manifest' kubernetes-validate --strict "$packaging/kubernetes.yaml"

# `migrate --print` validates the whole config, but opens only the database. Local files replace the database
# and the token, so that the check connects to nothing.
(umask 077 && echo 0123456789abcdef >token && touch empty.db)
mapfile -t variables < <(sed -n "s,/var/lib/consign/dashboard.token,$work/token,; s/^ *- \(CONSIGN__\)/\1/p" \
    "$packaging/compose.yaml")
check 'Compose config' env "${variables[@]}" CONSIGN__STORE__URL="sqlite:$work/empty.db" \
    "$consign" migrate --print --config "$repository/examples/points/consign.postgres.toml"

for language in Python Node Java Go; do
    check "$language client" "$packaging/checks/client.sh" $language "$packages/clients" "$version"
done

# These leave the folders `base` and `images` in the working directory, for the checks after them.
check_isolated 'Debian base system' "$packaging/checks/base.sh" "$mirror"
check_isolated 'Debian installation' "$packaging/checks/debian.sh" "$packages"
check_isolated 'image build' "$packaging/checks/image-build.sh" "$work/deb"
# With a network of its own, the health check cannot reach another consign on this machine.
check_isolated 'image run' unshare --net "$packaging/checks/image-run.sh"
exit $status
