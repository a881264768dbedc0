#!/usr/bin/env bash
# Usage: base.sh MIRROR
# Creates the folder `base`, a minimal system of the Debian release that the image uses.
set -euo pipefail

suite=$(sed -n 's/^FROM .*debian:\([a-z]*\)-slim$/\1/p' "$(dirname "${BASH_SOURCE[0]}")/../Containerfile")
proxy=${http_proxy:-}
eval "$(apt-config shell proxy Acquire::http::Proxy)"
http_proxy=$proxy debootstrap --variant=minbase "$suite" base "$1"
rm base/var/cache/apt/archives/*.deb

# The new system reaches the mirror as this host does.
apt-config dump | sed -En '/^Acquire::(https?::Proxy|Check-Date|Check-Valid-Until)/p' >base/etc/apt/apt.conf.d/host
