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
  packages:
    strategy:
      matrix:
        include:
          - { architecture: amd64, runner: ubuntu-24.04 }
          - { architecture: arm64, runner: ubuntu-24.04-arm }
    runs-on: ${{ matrix.runner }}
    timeout-minutes: 120
    # The binary links to the libraries of Debian 12, and the checks create namespaces and mounts.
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
    needs: image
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
      - run: packaging/release-files.sh release artifacts/amd64 artifacts/arm64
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
            --notes "See [Install]($files/docs/install.md) and the [upgrade notes]($files/CHANGELOG.md).
          The image is \`$IMAGE\`."
