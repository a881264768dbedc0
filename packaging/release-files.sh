#!/usr/bin/env bash
# Usage: release-files.sh OUTPUT DIRECTORY...
# Collects the files of a GitHub release in the new folder OUTPUT, with one SHA256SUMS. Each DIRECTORY is the
# `dist` folder of one build. Packages that fit all platforms come from the last folder that has them.
set -euo pipefail
export LC_ALL=C

output=$1
shift
files=()
for directory in "$@"; do
    env --chdir "$directory" sha256sum --check --quiet SHA256SUMS
    while read -r _ name; do files+=("$directory/$name"); done <"$directory/SHA256SUMS"
done

mkdir "$output"
for file in "${files[@]}"; do
    # GitHub would rename a file with the tilde of a Debian pre-release, and its checksum would not be found.
    cp "$file" "$output/$(basename "$file" | tr '~' .)"
done
cd "$output"
sha256sum -- consign* >SHA256SUMS
