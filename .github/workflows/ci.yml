name: CI

on:
  push:
    branches: [main]
  pull_request:
  workflow_call:

permissions:
  contents: read

concurrency:
  group: ci-${{ github.workflow }}-${{ github.event.pull_request.number || github.sha }}
  cancel-in-progress: true

jobs:
  test:
    runs-on: ubuntu-24.04
    timeout-minutes: 120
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
      - run: .github/setup.sh ci
      - run: bash .ci/run

  # The two commands of the README, which need no server.
  macos:
    runs-on: macos-15
    timeout-minutes: 90
    env:
      RUSTUP_TOOLCHAIN: "1.95"
    steps:
      - uses: actions/checkout@v5
        with:
          persist-credentials: false
      - run: rustup toolchain install "$RUSTUP_TOOLCHAIN" --profile minimal
      - run: cargo run --locked -- demo
      - run: cargo test --locked --no-fail-fast
        if: ${{ !cancelled() }}

  # The tests do not run on Windows.
  windows:
    runs-on: windows-2025
    timeout-minutes: 60
    env:
      RUSTUP_TOOLCHAIN: "1.95"
    steps:
      - uses: actions/checkout@v5
        with:
          persist-credentials: false
      - run: rustup toolchain install $env:RUSTUP_TOOLCHAIN --profile minimal
      - run: cargo run --locked -- demo
      - name: Check that only its owner can read a generated key
        run: |
          New-Item shop.db
          target/debug/consign init --database sqlite:shop.db --push-to http://127.0.0.1:8000/ --yes
          $rules = (Get-Acl webhook.key).GetAccessRules($true, $true, [Security.Principal.SecurityIdentifier])
          if ("$($rules.IdentityReference)" -ne "S-1-3-4") { throw "others have access: $($rules.IdentityReference)" }
