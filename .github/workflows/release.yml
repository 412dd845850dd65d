# Builds the packages and the image for a tag such as v1.2.3, and attaches them to a draft release.
name: Release

on:
  push:
    tags: ["v*"]

permissions:
  contents: read

jobs:
  packages:
    runs-on: ubuntu-24.04
    timeout-minutes: 120
    # The packages need at least the C library that they were built with.
    container: rust:1.100-bookworm
    steps:
      - uses: actions/checkout@v5
        with:
          persist-credentials: false
      - name: Check that the tag matches the version
        run: grep -Fx "version = \"${GITHUB_REF_NAME#v}\"" Cargo.toml
      - run: git config --global --add safe.directory "$GITHUB_WORKSPACE"
      - run: deploy/packaging/dist
      - run: deploy/packaging/try
      - uses: actions/upload-artifact@v4
        with:
          name: packages
          path: target/dist/
          if-no-files-found: error

  image:
    runs-on: ubuntu-24.04
    timeout-minutes: 90
    steps:
      - uses: actions/checkout@v5
        with:
          persist-credentials: false
      - name: Build, try and save the image
        shell: bash
        run: |
          version=${GITHUB_REF_NAME#v}
          docker build -f docker/Dockerfile --build-arg "TRANDB_COMMIT=${GITHUB_SHA::12}" -t "trandb:$version" .
          docker run --detach -e TRANDB_AUTH__ADMIN_PASSWORD="$(openssl rand -hex 16)" -p 127.0.0.1:7402:7402 "trandb:$version"
          curl --fail --retry 30 --retry-delay 1 --retry-all-errors http://127.0.0.1:7402/readyz
          docker save "trandb:$version" | gzip >"trandb-$version-image.tar.gz"
      - uses: actions/upload-artifact@v4
        with:
          name: image
          path: trandb-*-image.tar.gz
          if-no-files-found: error

  release:
    needs: [packages, image]
    runs-on: ubuntu-24.04
    timeout-minutes: 10
    permissions:
      contents: write
    steps:
      - uses: actions/download-artifact@v5
        with:
          merge-multiple: true
      - name: Create a draft release
        env:
          GH_TOKEN: ${{ github.token }}
        run: |
          sha256sum trandb-*-image.tar.gz >>SHA256SUMS
          gh release create "$GITHUB_REF_NAME" --repo "$GITHUB_REPOSITORY" --draft --verify-tag --notes 'See CHANGELOG.md.' ./*
