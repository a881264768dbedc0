name: Packages

on:
  push:
    tags: ["v[0-9]*"]
  workflow_dispatch:

permissions:
  contents: read

jobs:
  dist:
    runs-on: ubuntu-24.04
    timeout-minutes: 120
    # The binary links to the libraries of Debian 12, and the checks create namespaces and mounts.
    container:
      image: rust:1.95-bookworm
      options: --init --privileged
    steps:
      - uses: actions/checkout@v5
        with:
          persist-credentials: false
      - uses: actions/setup-node@v5
        with: { node-version: "20" }
      - uses: actions/setup-go@v6
        with: { go-version: "1.25", cache: false }
      - uses: mamba-org/setup-micromamba@v2
      - run: .github/setup.sh dist
      - run: cargo xtask dist
      - uses: actions/upload-artifact@v4
        with:
          name: dist
          path: dist
          if-no-files-found: error
