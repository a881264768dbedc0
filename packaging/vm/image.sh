#!/usr/bin/env bash
# Builds the image from share/current.deb, and writes it to share/image.tar for `docker load`.
set -euxo pipefail

cp --archive machine/base base
# Debian's slim image lacks these files too, and an emulated Docker takes minutes to load them.
rm -rf base/usr/share/{doc,info,locale,man}/* base/var/lib/apt/lists/*
echo 'Dir::Cache { pkgcache ""; srcpkgcache ""; };' >base/etc/apt/apt.conf.d/no-cache
dpkg-deb --extract share/current.deb share/current
"$(dirname "${BASH_SOURCE[0]}")/../checks/image-build.sh" share/current docker-archive:share/image.tar:consign:check
