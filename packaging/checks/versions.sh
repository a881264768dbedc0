#!/usr/bin/env bash
# Usage: versions.sh VERSION
# Checks that the image tags, and a release tag of this commit, have the binary's version.
set -euo pipefail
cd "$(dirname "${BASH_SOURCE[0]}")/../.."

images=$(grep --only-matching --no-filename 'consign:[0-9][^ ]*' packaging/{Containerfile,*.yaml} docs/install.md)
tags=$(git tag --points-at HEAD --list 'v[0-9]*')
for found in $images $tags; do
    if [ "$found" != "consign:$1" ] && [ "$found" != "v$1" ]; then
        echo "the tag $found does not match the binary's version $1"
        exit 1
    fi
done
