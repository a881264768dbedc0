# A tag publishes the packages as a GitHub release, and the image to ghcr.io. A manual run publishes nothing.
name: Release

on:
  push:
    tags: ["v[0-9]*"]
  workflow_dispatch:

permissions:
  contents: read

concurrency: release-${{ github.ref }}

jobs:
  ci:
    uses: ./.github/workflows/ci.yml

  packages:
    strategy:
      matrix:
        include:
          - { architecture: amd64, runner: ubuntu-24.04 }
          - { architecture: arm64, runner: ubuntu-24.04-arm }
    runs-on: ${{ matrix.runner }}
    timeout-minutes: 180
    # The Debian package links to the libraries of Debian 12, and the checks create namespaces and mounts.
    container:
      image: rust:1.95-bookworm
      options: --init --privileged
    env:
      DEBFULLNAME: ${{ vars.DEBFULLNAME }}
      DEBEMAIL: ${{ vars.DEBEMAIL }}
    steps:
      - uses: actions/checkout@v5
        with:
          persist-credentials: false
      - uses: actions/setup-node@v5
        with: { node-version: "20" }
      - uses: actions/setup-go@v6
        with: { go-version: "1.25", cache: false }
      - uses: mamba-org/setup-micromamba@v2
        with: { init-shell: none }
      - run: .github/setup.sh dist
      # This also fails if the tag is not the binary's version.
      - run: cargo xtask dist
      - name: Check that the binary reports this commit
        run: test "$(target/dist/consign version --json | jq --raw-output .commit)" = "$(git rev-parse HEAD)"
      - uses: actions/upload-artifact@v4
        with:
          name: ${{ matrix.architecture }}
          path: dist
          if-no-files-found: error

  binaries:
    strategy:
      matrix:
        include:
          - { target: aarch64-apple-darwin, runner: macos-15, features: "aws,otel,vendored-openssl" }
          - { target: x86_64-apple-darwin, runner: macos-15-intel, features: "aws,otel,vendored-openssl" }
          - { target: x86_64-pc-windows-msvc, runner: windows-2025, features: otel, suffix: .exe }
    runs-on: ${{ matrix.runner }}
    timeout-minutes: 180
    env:
      RUSTUP_TOOLCHAIN: "1.95"
      # The wheels' tags in packaging/wrap.sh name this version.
      MACOSX_DEPLOYMENT_TARGET: "11.0"
      # Otherwise users would need the Visual C++ runtime.
      CARGO_TARGET_X86_64_PC_WINDOWS_MSVC_RUSTFLAGS: -C target-feature=+crt-static
      BINARY: target/${{ matrix.target }}/dist/consign${{ matrix.suffix }}
    steps:
      - uses: actions/checkout@v5
        with:
          persist-credentials: false
      - run: rustup toolchain install ${{ env.RUSTUP_TOOLCHAIN }} --profile minimal
      - run: >-
          cargo build --locked --profile dist --package consign-cli --target ${{ matrix.target }}
          --features "${{ matrix.features }}"
      - run: ./${{ env.BINARY }} demo --events 500 --json
      - name: Check that the binary needs no library from Homebrew
        if: runner.os == 'macOS'
        shell: bash
        run: otool -L "$BINARY" | awk 'NR > 1 && $1 !~ "^/(usr/lib|System)/" { print; found = 1 } END { exit found }'
      - uses: actions/upload-artifact@v4
        with:
          name: binary-${{ matrix.target }}
          path: ${{ env.BINARY }}
          if-no-files-found: error

  wrap:
    needs: binaries
    runs-on: ubuntu-24.04
    timeout-minutes: 30
    env:
      RUSTUP_TOOLCHAIN: "1.95"
    steps:
      - uses: actions/checkout@v5
        with:
          persist-credentials: false
      - uses: actions/download-artifact@v5
        with: { pattern: binary-*, path: binaries }
      - run: rustup toolchain install "$RUSTUP_TOOLCHAIN" --profile minimal
      - run: pipx install wheel==0.45.1
      - run: |
          for folder in binaries/*; do
            cargo xtask dist --wrap "${folder#binaries/binary-}" --portable "$folder"/consign*
          done
      - uses: actions/upload-artifact@v4
        with:
          name: wrapped
          path: dist
          if-no-files-found: error

  install:
    needs: wrap
    strategy:
      matrix:
        runner: [macos-15, macos-15-intel, windows-2025]
    runs-on: ${{ matrix.runner }}
    timeout-minutes: 30
    steps:
      - uses: actions/checkout@v5
        with:
          persist-credentials: false
      - uses: actions/setup-node@v5
        with: { node-version: "20" }
      - uses: actions/setup-python@v6
        with: { python-version: "3.11" }
      - uses: actions/download-artifact@v5
        with: { name: wrapped, path: dist }
      - run: .github/try-packages.sh dist/command
        shell: bash

  image:
    needs: packages
    strategy:
      matrix:
        include:
          - { architecture: amd64, runner: ubuntu-24.04 }
          - { architecture: arm64, runner: ubuntu-24.04-arm }
    runs-on: ${{ matrix.runner }}
    timeout-minutes: 30
    steps:
      - uses: actions/checkout@v5
        with:
          persist-credentials: false
      - uses: actions/download-artifact@v5
        with:
          name: ${{ matrix.architecture }}
          path: dist
      - name: Build the image from the checked package, and run its demo
        env:
          IMAGE: consign:${{ matrix.architecture }}
        run: |
          mkdir stage
          dpkg-deb --extract dist/consign_*.deb stage/package
          docker build --file packaging/Containerfile --build-context build=stage --tag "$IMAGE" \
            --label "org.opencontainers.image.source=$GITHUB_SERVER_URL/$GITHUB_REPOSITORY" \
            --label "org.opencontainers.image.revision=$GITHUB_SHA" .
          docker run --rm --read-only --tmpfs /tmp --cap-drop all "$IMAGE" demo --events 500 --json
          docker save --output image.tar "$IMAGE"
      - uses: actions/upload-artifact@v4
        with:
          name: image-${{ matrix.architecture }}
          path: image.tar
          if-no-files-found: error

  # Only this job can write, and it runs neither a build nor the product.
  publish:
    if: github.event_name == 'push'
    needs: [ci, image, install]
    runs-on: ubuntu-24.04
    timeout-minutes: 30
    permissions:
      contents: write
      packages: write
    env:
      GH_TOKEN: ${{ github.token }}
    steps:
      - uses: actions/checkout@v5
        with:
          persist-credentials: false
      - uses: actions/download-artifact@v5
        with: { path: artifacts }
      - run: packaging/release-files.sh release artifacts/wrapped artifacts/arm64 artifacts/amd64
      - name: Push the image
        run: |
          image=ghcr.io/${GITHUB_REPOSITORY,,}:${GITHUB_REF_NAME#v}
          docker login ghcr.io --username "$GITHUB_ACTOR" --password-stdin <<<"$GH_TOKEN"
          for architecture in amd64 arm64; do
            docker load --input "artifacts/image-$architecture/image.tar"
            docker tag "consign:$architecture" "$image-$architecture"
            docker push "$image-$architecture"
          done
          docker buildx imagetools create --tag "$image" "$image"-{amd64,arm64}
          echo "IMAGE=$image" >>"$GITHUB_ENV"
      - name: Create the release
        env:
          IS_PRERELEASE: ${{ contains(github.ref_name, '-') }}
        run: |
          files=$GITHUB_SERVER_URL/$GITHUB_REPOSITORY/blob/$GITHUB_REF_NAME
          gh release create "$GITHUB_REF_NAME" release/* --verify-tag --prerelease="$IS_PRERELEASE" \
            --title "consign ${GITHUB_REF_NAME#v}" \
            --notes "See [Install]($files/docs/install.md) and the [changelog]($files/CHANGELOG.md).
          The image is \`$IMAGE\`."
