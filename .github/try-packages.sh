#!/usr/bin/env bash
# Usage: try-packages.sh DIRECTORY
# Installs the command from the wheel and the npm packages in DIRECTORY, and runs the demo with each. Only macOS and
# Windows need this script, because `cargo xtask dist` tests the packages for Linux.
set -euxo pipefail
cd "$1"

python -m pip install --no-index --find-links . --pre consign-outbox-cli
consign demo --events 500 --json

platform=$(node --print 'process.platform + "-" + process.arch')
echo '{}' >package.json
npm install --offline ./consign-outbox-cli-[0-9]*.tgz "./consign-outbox-cli-$platform"-*.tgz
node_modules/.bin/consign demo --events 500 --json
