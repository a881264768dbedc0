#!/usr/bin/env bash
# Usage: wrap.sh TARGET BINARY LICENCES OUTPUT
# Wraps a portable binary in a wheel, npm packages and a jar, and for macOS and Windows also in an archive. Writes them to
# OUTPUT/command. It never runs the binary, so it can wrap that of any platform. `cargo xtask dist` runs this script.
set -euo pipefail
umask 022
export LC_ALL=C

target=$1
binary=$(realpath "$2")
licences=$(realpath "$3")
output=$(realpath "$4")/command
packaging=$(realpath "$(dirname "${BASH_SOURCE[0]}")")
repository=$(dirname "$packaging")
# shellcheck source=packaging/tools.sh
. "$packaging/tools.sh"
version=$(sed -n 's/^version = "\(.*\)"$/\1/p' "$repository/Cargo.toml")
: "${SOURCE_DATE_EPOCH:=$(git -C "$repository" log -1 --format=%ct)}"
export SOURCE_DATE_EPOCH

# Each line has a Rust target, Node's names for its system and its processor, the classifier of its jar, and the
# platform tag of its wheel.
platforms="\
x86_64-unknown-linux-gnu  linux  x64   linux-x86_64   manylinux_${GLIBC_MINIMUM/./_}_x86_64
aarch64-unknown-linux-gnu linux  arm64 linux-aarch_64 manylinux_${GLIBC_MINIMUM/./_}_aarch64
x86_64-apple-darwin       darwin x64   osx-x86_64     macosx_11_0_x86_64
aarch64-apple-darwin      darwin arm64 osx-aarch_64   macosx_11_0_arm64
x86_64-pc-windows-msvc    win32  x64   windows-x86_64 win_amd64"
if ! read -r _ system processor classifier wheel_tag < <(awk -v target="$target" '$1 == target' <<<"$platforms"); then
    echo "no package exists for the target $target; use one of: $(cut -d ' ' -f 1 <<<"$platforms" | xargs)" >&2
    exit 2
fi

manifest=$packaging/npm/package.json
name=$(jq --raw-output .name "$manifest")
program=consign
[ "$system" != win32 ] || program=consign.exe

# copy_licences DIRECTORY
copy_licences() {
    install -D -m 644 "$licences" "$1/THIRD-PARTY-LICENSES"
    install -m 644 "$repository"/LICENSE-{APACHE,MIT} "$1"
}

# pip puts a wheel's scripts on the PATH as they are, so no Python process stands before the binary.
write_wheel() {
    local python_version stem
    # Python writes the pre-release 1.0.0-beta.2 as 1.0.0b2.
    python_version=$(sed -E 's/-(a|b|rc)[a-z]*\.?/\1/' <<<"$version")
    stem=wheel/${name//-/_}-$python_version
    install -D "$binary" "$stem.data/scripts/$program"
    copy_licences "$stem.dist-info/licenses"

    cat >"$stem.dist-info/METADATA" <<END
Metadata-Version: 2.4
Name: $name
Version: $python_version
Summary: $(jq --raw-output .description "$manifest")
License-Expression: $(jq --raw-output .license "$manifest")
License-File: LICENSE-APACHE
License-File: LICENSE-MIT
License-File: THIRD-PARTY-LICENSES
END
    cat >"$stem.dist-info/WHEEL" <<END
Wheel-Version: 1.0
Generator: consign
Root-Is-Purelib: false
Tag: py3-none-$wheel_tag
END
    wheel pack --dest-dir "$output" wheel
}

# `preferUnplugged` makes Yarn unpack the package, because a binary cannot run from a zip file.
write_npm_binary() {
    install -D "$binary" "binary/$program"
    copy_licences binary

    jq --arg version "$version" --arg os "$system" --arg cpu "$processor" '
        { name: "\(.name)-\($os)-\($cpu)", $version, description, license, os: [$os], cpu: [$cpu], preferUnplugged: true }
        + if $os == "linux" then { libc: ["glibc"] } else {} end' "$manifest" >binary/package.json
    env --chdir binary npm pack --loglevel=error --pack-destination "$output"
}

# The launcher is the same for all platforms. npm installs only the optional dependency that fits the machine.
write_npm_launcher() {
    mkdir launcher
    cp --recursive "$packaging"/npm/{src,*.json} "$repository"/LICENSE-{APACHE,MIT} launcher
    env --chdir launcher npm ci --ignore-scripts --no-audit --no-fund --silent
    env --chdir launcher npm run --silent build

    jq --arg version "$version" --arg names "$(awk -v name="$name" '{ print name "-" $2 "-" $3 }' <<<"$platforms")" '
        del(.scripts, .devDependencies)
        + { $version, optionalDependencies: ($names | split("\n") | map({ (.): $version }) | add) }' \
        "$manifest" >launcher/package.json
    env --chdir launcher npm pack --loglevel=error --pack-destination "$output"
}

# write_archive SYSTEM. Linux has the tarball of assemble.sh instead.
write_archive() {
    local folder=consign-$version-${target%%-*}-$1
    install -D "$binary" "$folder/$program"
    copy_licences "$folder"

    touch --date "@$SOURCE_DATE_EPOCH" "$folder"/*
    zip --quiet -X "$folder.zip" "$folder"/*
    mv "$folder.zip" "$output"
}

work=$(mktemp -d)
trap 'rm -rf "$work"' EXIT
cd "$work"
mkdir -p "$output"

write_wheel
write_npm_binary
write_npm_launcher
"$packaging/wrap-jar.sh" "$classifier" "$binary" "$licences" "$output"
case $system in
darwin) write_archive macos ;;
win32) write_archive windows ;;
esac
write_checksums "$output/.."
