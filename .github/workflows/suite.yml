# Runs one suite of test/suites on its own machine.
name: Suite

on:
  workflow_call:
    inputs:
      suite:
        type: string
        required: true
      seed:
        description: The first seed of the random tests, or "commit"
        type: string
        default: "1"

permissions:
  contents: read

jobs:
  run:
    name: ${{ inputs.suite }}
    runs-on: ubuntu-latest
    timeout-minutes: 150
    container:
      image: golang:1.27-bookworm # the tests install Debian packages
      # The tests create network namespaces, loop devices and cgroups. A cgroup with limits needs a parent without processes, which the
      # container's own cgroup is not. A Docker engine cannot keep its data on the container's file system, so /tmp is a volume.
      options: --privileged --init --cgroupns=host
      volumes:
        - /tmp
    env:
      SUITE: ${{ inputs.suite }}
      WARREN_SEED: ${{ inputs.seed }}
      WARREN_TEST_CGROUP: /sys/fs/cgroup
    steps:
      - uses: actions/checkout@v5
        with:
          fetch-depth: 0 # earlier releases are built from the history
          persist-credentials: false
      - name: Let git use the checkout, which belongs to another user
        run: git config --global --add safe.directory "$GITHUB_WORKSPACE"
      - uses: mamba-org/setup-micromamba@v3 # the suites install programs from conda-forge
        with:
          init-shell: none
      - name: Identify the earlier releases
        id: releases
        run: echo "key=$({ go version; grep '^| [0-9]' CONTRIBUTING.md; cat test/build-release test/tools/go.sum test/promises/goapi*.go; } | sha256sum | cut -c1-16)" >>"$GITHUB_OUTPUT"
      - uses: actions/cache@v5
        if: contains(fromJSON('["integration", "known-bugs", "move"]'), inputs.suite)
        with:
          path: bin/releases
          key: releases-${{ inputs.suite }}-${{ steps.releases.outputs.key }}
          restore-keys: releases-${{ inputs.suite }}- # test/build-release replaces what is outdated
      - run: make test-full SUITES="$SUITE"
