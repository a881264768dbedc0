#!/usr/bin/env bash
# Usage: setup.sh ci|full|dist
# Prepares the Rust image of a workflow. `cargo xtask` installs the other Debian packages when it needs them.
set -euo pipefail
cd "$(dirname "${BASH_SOURCE[0]}")/.."

# The checkout belongs to the runner's user, and the container runs as root.
git config --global --add safe.directory "$PWD"
rustup component add clippy rustfmt
apt-get -qq update
DEBIAN_FRONTEND=noninteractive apt-get -qq install --yes --no-install-recommends \
    default-jdk-headless maven php-cli python3-pip python3-venv
cargo xtask kafka-toolchain

case $1 in
ci) ;;
full) cargo install --locked cargo-deny ;;
dist) packaging/install-tools.sh ;;
*)
    echo "unknown workflow $1: use ci, full or dist" >&2
    exit 2
    ;;
esac
