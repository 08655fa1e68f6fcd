# Publishes a release for a version tag. After a failure, use "Re-run failed jobs", which uploads the same build again.
name: Release

on:
  push:
    tags: ["v[0-9]*"]

permissions:
  contents: read

concurrency:
  group: publish-${{ github.ref }} # must differ from the group of ci.yml, which this workflow calls

env:
  TAG: ${{ github.ref_name }}
  REGISTRY: ghcr.io/${{ github.repository_owner }}
  # In a container, the checkout belongs to another user.
  GIT_CONFIG_COUNT: "1"
  GIT_CONFIG_KEY_0: safe.directory
  GIT_CONFIG_VALUE_0: "*"

jobs:
  check:
    runs-on: ubuntu-latest
    timeout-minutes: 10
    container: golang:1.27-bookworm
    steps:
      - uses: actions/checkout@v5
        with:
          persist-credentials: false
      - run: make release-check

  test:
    needs: check
    uses: ./.github/workflows/ci.yml

  nightly:
    needs: check
    uses: ./.github/workflows/nightly.yml

  build:
    needs: [test, nightly]
    runs-on: ubuntu-latest
    timeout-minutes: 90
    container:
      image: golang:1.27-bookworm # the image with a shell takes its shells from Debian
      options: --privileged # Buildah needs a mount namespace
    steps:
      - uses: actions/checkout@v5
        with:
          persist-credentials: false
      - run: make release-deps
      - run: make release
      - run: make release-images
      - uses: actions/upload-artifact@v6
        with:
          name: release
          path: bin/release
          if-no-files-found: error
          compression-level: 0
          overwrite: true

  # Only this job can write, and it compiles nothing.
  publish:
    needs: build
    runs-on: ubuntu-latest
    timeout-minutes: 60
    container: golang:1.27-bookworm
    permissions:
      contents: write # the release and its files
      packages: write # the images and the chart
    steps:
      - uses: actions/checkout@v5
        with:
          persist-credentials: false
      - uses: actions/download-artifact@v7
        with:
          name: release
          path: bin/release
      - run: make release-deps
      - run: make release-upload
        env:
          GITHUB_TOKEN: ${{ github.token }}
          REGISTRY_USER: ${{ github.actor }}
          REGISTRY_PASSWORD: ${{ github.token }}
