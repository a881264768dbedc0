#!/usr/bin/env bash
# Usage: earlier.sh CACHE COMMIT [BINARY]
# Writes share/earlier.deb, the package of the release COMMIT with its own unit and scripts, and unpacks it into
# share/earlier. Builds the release's binary unless it is given. The package is kept in CACHE.
set -euxo pipefail

repository=$(realpath "$(dirname "${BASH_SOURCE[0]}")/../..")
binary=${3:-}
cached=$1/$2${binary:+-$(sha256sum <"$binary" | head --bytes 12)}.deb

if [ ! -f "$cached" ]; then
    mkdir earlier
    git -C "$repository" archive "$2" | tar --extract --directory earlier
    if [ -z "$binary" ]; then
        echo "  building ${2:0:8} once; --earlier FILE saves this time" >&3
        env --chdir earlier cargo build --locked --release --package consign-cli --target-dir target
        binary=earlier/target/release/consign
    fi
    # This package is never distributed, so it needs no licence notices and little compression.
    DPKG_DEB_COMPRESSOR_LEVEL=0 earlier/packaging/assemble.sh "$binary" /dev/null earlier
    mv earlier/consign_*.deb "$cached"
    rm -rf earlier
fi
cp "$cached" share/earlier.deb
dpkg-deb --extract share/earlier.deb share/earlier
