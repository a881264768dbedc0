#!/usr/bin/env bash
# Usage: assemble.sh BINARY LICENCES OUTPUT [PORTABLE_BINARY PORTABLE_LICENCES]
# Writes the tarball, the Debian package and SHA256SUMS to the directory OUTPUT. `cargo xtask dist` runs this
# script. The same binary, licences and commit give the same files. A portable binary replaces BINARY in the tarball.
set -euo pipefail
umask 022
export LC_ALL=C

binary=$(realpath "$1")
licences=$(realpath "$2")
output=$(realpath "$3")
tarball_binary=$(realpath "${4:-$1}")
tarball_licences=$(realpath "${5:-$2}")
repository=$(realpath "$(dirname "${BASH_SOURCE[0]}")/..")
packaging=$repository/packaging
version=$("$binary" --version | cut -d ' ' -f 2)
: "${SOURCE_DATE_EPOCH:=$(git -C "$repository" log -1 --format=%ct 2>/dev/null || date +%s)}"
export SOURCE_DATE_EPOCH

work=$(mktemp -d)
trap 'rm -rf "$work"' EXIT
cd "$work"
root=debian/consign
share=$root/usr/share
doc=$share/doc/consign

# put FILE writes the standard input to FILE, and creates its directory.
put() {
    mkdir -p "$(dirname "$1")"
    cat >"$1"
}

# The files of both packages.
install -D "$packaging/consignctl" $root/usr/bin/consignctl
put $root/usr/lib/systemd/system/consign.service <"$packaging/consign.service"
put $root/usr/lib/sysusers.d/consign.conf <"$packaging/consign.sysusers"
"$binary" completions bash | put $share/bash-completion/completions/consign
"$binary" completions fish | put $share/fish/vendor_completions.d/consign.fish
"$binary" completions zsh | put $share/zsh/site-functions/_consign
"$binary" schema | put $share/consign/consign.schema.json
install -m 644 "$repository"/monitoring/{alerts.yml,grafana.json} $share/consign
mkdir -p $share/man/man1
"$binary" man $share/man/man1 >/dev/null
put $share/man/man8/consignctl.8 <"$packaging/consignctl.8"
put $doc/changelog <"$repository/CHANGELOG.md"
install -m 644 "$repository"/{README.md,docs/operations/upgrade.md,LICENSE-APACHE,LICENSE-MIT} $doc
gzip -9n $share/man/man?/* $doc/changelog

# The tarball has the layout of /usr/local.
install "$tarball_binary" $root/usr/bin/consign
put $doc/THIRD-PARTY-LICENSES <"$tarball_licences"
name=consign-$version-$(uname -m)-linux
tar --create --directory $root --transform "s,^usr,$name," --sort=name --mtime="@$SOURCE_DATE_EPOCH" \
    --owner=0 --group=0 --numeric-owner usr | gzip -9n >"$name.tar.gz"

# The Debian package. A tilde sorts a pre-release before its release.
install "$binary" $root/usr/bin/consign
put $doc/THIRD-PARTY-LICENSES <"$licences"
maintainer="${DEBFULLNAME:-The consign contributors} <${DEBEMAIL:-packages@consign.invalid}>"
cat >debian/changelog <<END
consign (${version/-/\~}-1) unstable; urgency=medium

  * Package consign $version. See changelog.gz for the changes.

 -- $maintainer  $(date --utc --rfc-email --date "@$SOURCE_DATE_EPOCH")
END
{ echo "Maintainer: $maintainer" && cat "$packaging/debian/control"; } >debian/control
gzip -9n <debian/changelog >$doc/changelog.Debian.gz
put $doc/copyright <"$packaging/debian/copyright"
put $share/lintian/overrides/consign <"$packaging/debian/lintian-overrides"
mv $share/zsh/{site-functions,vendor-completions}
install -D -m 600 "$packaging/debian/environment" $root/etc/consign/environment
put $root/DEBIAN/conffiles <"$packaging/debian/conffiles"
install "$packaging"/debian/{postinst,prerm,postrm} $root/DEBIAN
(cd $root && find usr -type f -print0 | sort -z | xargs -0 md5sum >DEBIAN/md5sums)
dpkg-shlibdeps $root/usr/bin/consign
dpkg-gencontrol -P$root
dpkg-deb --root-owner-group -Zxz --build $root . >/dev/null

sha256sum -- *.deb *.tar.gz >SHA256SUMS
mv -- *.deb *.tar.gz SHA256SUMS "$output"
