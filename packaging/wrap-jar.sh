#!/usr/bin/env bash
# Usage: wrap-jar.sh CLASSIFIER BINARY LICENCES OUTPUT
# Wraps a portable binary in the Maven artifact of one platform, from which the Spring Boot starter unpacks it. Writes
# the jar, and the POM that all platforms share, to OUTPUT. wrap.sh runs this script.
set -euo pipefail
umask 022
export LC_ALL=C

classifier=$1
binary=$(realpath "$2")
licences=$(realpath "$3")
output=$(realpath "$4")
repository=$(realpath "$(dirname "${BASH_SOURCE[0]}")/..")
version=$(sed -n 's/^version = "\(.*\)"$/\1/p' "$repository/Cargo.toml")
name=consign-outbox-cli

work=$(mktemp -d)
trap 'rm -rf "$work"' EXIT
cd "$work"

# Each platform has its own folder, so an application can have several of these jars.
folder=META-INF/consign/$classifier
program=consign
[[ $classifier != windows-* ]] || program=consign.exe
install -D "$binary" "$folder/$program"
install -m 644 "$licences" "$folder/THIRD-PARTY-LICENSES"
install -m 644 "$repository"/LICENSE-{APACHE,MIT} "$folder"
# The starter names its unpacked copy after this sum.
sha256sum <"$binary" | cut -d ' ' -f 1 >"$folder/sha256"

# A zip file has no date before 1980.
date=$(date --utc --date "@${SOURCE_DATE_EPOCH:-315619200}" +%FT%TZ)
jar --create --date "$date" --file "$output/$name-$version-$classifier.jar" "$folder"/*

cat >"$output/$name-$version.pom" <<END
<?xml version="1.0" encoding="UTF-8"?>
<project xmlns="http://maven.apache.org/POM/4.0.0">
  <modelVersion>4.0.0</modelVersion>
  <groupId>consign</groupId>
  <artifactId>$name</artifactId>
  <version>$version</version>
  <description>The consign binary, in a jar for each platform</description>
  <licenses>
    <license><name>Apache-2.0</name></license>
    <license><name>MIT</name></license>
  </licenses>
</project>
END
