#!/usr/bin/env bash
# Usage: clients.sh OUTPUT
# Writes the client packages to OUTPUT/clients, and adds them to OUTPUT/SHA256SUMS. `cargo xtask dist` runs this
# script after assemble.sh.
set -euo pipefail
umask 022
export LC_ALL=C

output=$(realpath "$1")/clients
repository=$(realpath "$(dirname "${BASH_SOURCE[0]}")/..")
# shellcheck source=packaging/tools.sh
. "$repository/packaging/tools.sh"
version=$(sed -n 's/^version = "\(.*\)"$/\1/p' "$repository/Cargo.toml")
: "${SOURCE_DATE_EPOCH:=$(git -C "$repository" log -1 --format=%ct)}"
export SOURCE_DATE_EPOCH

# The builds use a copy of the tracked files, so that no leftover of the checkout gets into a package.
work=$(mktemp -d)
trap 'rm -rf "$work"' EXIT
(cd "$repository/clients" && git ls-files -z go java node python | xargs -0 cp --parents --target-directory "$work")
cd "$work"
mkdir "$output"

pyproject-build --outdir "$output" python

env --chdir node npm ci --ignore-scripts --no-audit --no-fund --loglevel=error
env --chdir node npm pack --loglevel=error --pack-destination "$output"

# A POM names its jar's dependencies.
mvn --batch-mode --quiet --file java package "-Dproject.build.outputTimestamp=$SOURCE_DATE_EPOCH"
for module in java/outbox java/starter; do
    jar=$(basename "$module"/target/*.jar)
    cp "$module/target/$jar" "$output"
    cp "$module/pom.xml" "$output/${jar%.jar}.pom"
done

# A Go module is its source. The module's path has no host name, so users unpack it and add a `replace` directive.
name=consign-outbox-go-$version
tar --create --transform "s,^go,$name," --sort=name --mtime="@$SOURCE_DATE_EPOCH" --owner=0 --group=0 \
    --numeric-owner go | gzip -9n >"$output/$name.tar.gz"

write_checksums "$output/.."
