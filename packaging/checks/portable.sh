#!/usr/bin/env bash
# Usage: portable.sh BINARY
# Runs the demo in a root folder that has the oldest supported glibc, and no other library.
set -euxo pipefail
# shellcheck source=packaging/tools.sh
. "$(dirname "${BASH_SOURCE[0]}")/../tools.sh"

root=$PWD/old-system
mkdir -p "$root"/{dev,proc,tmp}
cp --archive "$tools"/conda/*-conda-linux-gnu/sysroot/lib64/. "$root/lib64"
ln --symbolic lib64 "$root/lib"
test -f "$root/lib64/libc-$GLIBC_MINIMUM.so"
test -z "$(find "$root" -name 'libssl*' -o -name 'libcrypto*' -o -name 'libz.*')"

install "$1" "$root/consign"
touch "$root/dev/null"
mount --bind /dev/null "$root/dev/null"
mount --types proc proc "$root/proc"
ip link set lo up
env --unset TMPDIR LD_BIND_NOW=1 chroot "$root" /consign demo --events 500 --json
