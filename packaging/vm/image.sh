#!/usr/bin/env bash
# Builds the image from share/current.deb, and writes it to share/image.tar for `docker load`.
set -euxo pipefail

cp --archive machine/base base
dpkg-deb --extract share/current.deb share/current
"$(dirname "${BASH_SOURCE[0]}")/../checks/image-build.sh" share/current docker-archive:share/image.tar:consign:check
