name: CI

on:
  push:
    branches: [main]
  pull_request:
  workflow_call: # by release.yml

permissions:
  contents: read

concurrency:
  group: ${{ github.workflow }}-${{ github.ref }}
  cancel-in-progress: ${{ github.event_name == 'pull_request' }}

jobs:
  test:
    runs-on: ubuntu-latest
    timeout-minutes: 90
    container:
      image: golang:1.26-bookworm # the system tests install Debian packages
      options: --privileged --init # the fault campaign needs network namespaces and loop devices
    steps:
      - uses: actions/checkout@v4
        with:
          fetch-depth: 0 # the release promises build earlier releases from the history
          persist-credentials: false
      - name: Let git use the checkout, which belongs to another user
        run: git config --global --add safe.directory "$GITHUB_WORKSPACE"
      - uses: mamba-org/setup-micromamba@v2 # installs actionlint and SeaweedFS
        with:
          init-shell: none
      - run: .ci/run
