#!/usr/bin/env bash
# Usage: check-vm.sh DIRECTORY LOGS COMMIT [BINARY] | --tools
# Runs the Debian package in DIRECTORY under systemd, and its image under Docker, in a Debian VM. Both upgrade from
# the release COMMIT, whose binary is built unless it is given. With --tools, it only checks that it could run.
# `cargo xtask dist --vm` runs this script, and sets the variables that it reads.
set -euo pipefail
umask 022

packaging=$(realpath "$(dirname "${BASH_SOURCE[0]}")")
# shellcheck source=packaging/tools.sh
. "$packaging/tools.sh"
require_vm_tools
[ "$1" != --tools ] || exit 0
# shellcheck source=packaging/vm/machine.sh
. "$packaging/vm/machine.sh"

packages=$(realpath "$1")
logs=$(realpath --canonicalize-missing "$2")
earlier=("$3" ${4:+"$(realpath "$4")"})
cache=$(dirname "$tools")/vm
mkdir -p "$logs" "$cache"
work=$(mktemp -d)
cd "$work"

clean_up() {
    stop_machine "$logs"
    services wipe postgres rabbitmq4 >/dev/null 2>&1 || true
    rm -rf --one-file-system "$work"
}
trap clean_up EXIT

# stage NAME COMMAND... writes the command's output to a log, and ends the run if the command fails. The command
# can report its progress on descriptor 3.
stage() {
    local log=$logs/$1.log started=$SECONDS
    echo "$1"
    if ! "${@:2}" 3>&1 </dev/null >"$log" 2>&1; then
        tail --lines 40 "$log"
        echo "FAILED. $logs has the whole log, and the VM's console and journal."
        exit 1
    fi
    echo "  ok, $((SECONDS - started)) s"
}

# The VM sees the folder `share` as /mnt.
mkdir share
cp "$packages"/consign_*.deb share/current.deb
stage disk "${isolated[@]}" "$packaging/vm/disk.sh" "$cache" "$CONSIGN_DEBIAN_MIRROR"
stage earlier-release "$packaging/vm/earlier.sh" "$cache" "${earlier[@]}"
stage image "${isolated[@]}" "$packaging/vm/image.sh"
stage boot start_machine "$logs"
stage systemd "$packaging/vm/systemd.sh"
stage docker "$packaging/vm/docker.sh"
echo "all checks passed in $SECONDS s"
