#!/usr/bin/env bash
# Usage: image-build.sh DIRECTORY [DESTINATION]
# Builds the runtime stage of the Containerfile into the image store `images`, without an engine or a registry.
# The folder `base` replaces Debian's image, and the unpacked package in DIRECTORY replaces the build stage.
# DESTINATION, in the syntax of `buildah push`, receives a copy of the image.
set -euxo pipefail

containerfile=$(dirname "${BASH_SOURCE[0]}")/../Containerfile
buildah=(buildah --root "$PWD/images" --runroot "$PWD/images-run" --storage-driver vfs)

container=$("${buildah[@]}" from scratch)
"${buildah[@]}" add --quiet "$container" base /
"${buildah[@]}" config --env PATH=/usr/local/sbin:/usr/local/bin:/usr/sbin:/usr/bin:/sbin:/bin "$container"
"${buildah[@]}" commit --quiet --rm "$container" "$(sed -n 's/^FROM \(.*debian:.*\)/\1/p' "$containerfile")"

mkdir context stage
cp --archive "$1" stage/package
# The default format, OCI, has no health check.
"${buildah[@]}" build --isolation chroot --pull-never --format docker --build-context "build=$PWD/stage" \
    --file "$containerfile" --tag localhost/consign context
[ $# = 1 ] || "${buildah[@]}" push --quiet localhost/consign "$2"
