#!/usr/bin/env bash
# Usage: install-tools.sh [--vm]
# Installs the tools of `cargo xtask dist` on Debian 12. Run it as root. Tools that Debian lacks go to a
# folder in the user's cache. It needs Node with npm, and micromamba for packages from conda-forge.
# --vm adds the tools of `cargo xtask dist --vm`.
set -euo pipefail
# shellcheck source=packaging/tools.sh
. "$(dirname "${BASH_SOURCE[0]}")/tools.sh"

for installer in micromamba npm; do
    if ! command -v $installer >/dev/null; then
        echo "cannot install the linters: $installer is missing, so install it first" >&2
        exit 1
    fi
done

packages=(buildah curl debootstrap dpkg-dev iproute2 jq lintian shellcheck sqlite3 systemd zip)
[ "${1:-}" != --vm ] || packages+=(e2fsprogs openssh-client postgresql-client qemu-system-x86 socat yq)
command -v javac >/dev/null || packages+=(default-jdk-headless)
command -v mvn >/dev/null || packages+=(maven)
python3 -c 'import ensurepip' 2>/dev/null || packages+=(python3-venv)
apt-get -qq update
DEBIAN_FRONTEND=noninteractive apt-get -qq install --yes --no-install-recommends --no-upgrade "${packages[@]}"

rm -rf "$tools"
mkdir -p "$tools/bin"
# The sysroot has the glibc on which the portable binary is checked. conda-forge calls x86-64 "64".
sysroot=sysroot_linux-$(uname -m | sed s/x86_//)=$GLIBC_MINIMUM
micromamba create --quiet --yes --prefix "$tools/conda" --override-channels --channel conda-forge \
    actionlint=1.7.12 'docker-compose>=2' "$sysroot"
python3 -m venv "$tools/python"
"$tools/python/bin/pip" install --quiet --disable-pip-version-check build==1.6.1 cargo-zigbuild==0.24.1 \
    kubernetes-validate==1.37.0 wheel==0.45.1 ziglang==0.15.2
npm install --prefix "$tools/node" --ignore-scripts --no-audit --no-fund --loglevel=error dockerfile-utils@0.16.3
ln --symbolic --target-directory "$tools/bin" "$tools"/conda/bin/{actionlint,docker-compose} \
    "$tools"/python/bin/{cargo-zigbuild,kubernetes-validate,pyproject-build,wheel} \
    "$tools/node/node_modules/.bin/dockerfile-utils"
require_tools
