#!/usr/bin/env bash
# Usage: build-portable.sh TARGET CARGO_ARGUMENT...
# Builds the portable binary for a Linux target. Zig compiles its C code and links it, because Zig can target an older
# glibc than this system has. `cargo xtask dist` runs this script.
set -euo pipefail
cd "$(dirname "${BASH_SOURCE[0]}")/.."
. packaging/tools.sh

# OpenSSL has AVX-512 functions, which it calls only on processors that support them. Zig compiles those only with this
# flag, which by itself enables no instruction.
[[ $1 != x86_64-* ]] || export CPPFLAGS=-mevex512

exec cargo-zigbuild zigbuild --profile dist --target "$1.$GLIBC_MINIMUM" "${@:2}"
