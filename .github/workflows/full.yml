name: Full tests

on:
  schedule:
    - cron: "17 3 * * 1"
  workflow_dispatch:

permissions:
  contents: read

jobs:
  test:
    runs-on: ubuntu-24.04
    timeout-minutes: 300
    # The tests need Debian, and an init process that reaps the servers that they kill.
    container:
      image: rust:1.95-bookworm
      options: --init
    steps:
      - uses: actions/checkout@v5
        with:
          persist-credentials: false
      - uses: actions/setup-node@v5
        with: { node-version: "20" }
      - uses: actions/setup-go@v6
        with: { go-version: "1.25", cache: false }
      # It fetches MySQL 8.0.
      - uses: mamba-org/setup-micromamba@v2
        with: { init-shell: none }
      - run: .github/setup.sh full
      - run: cargo xtask test --full --strict
