# What has to pass before a change lands, as in .ci/run.
name: test
on:
  push:
    branches: [main]
  pull_request:
  workflow_call:
permissions:
  contents: read
jobs:
  test:
    strategy:
      fail-fast: false
      matrix:
        target: [test, test-all]
    runs-on: ubuntu-24.04
    timeout-minutes: 120
    # The tests need Debian 12 and root, and start engines in namespaces of their own.
    container:
      image: golang:1.26-bookworm
      options: --privileged --init --cgroupns=host --shm-size=6g --volume /lib/modules:/lib/modules:ro
    env:
      REQUIRE_HISTORY: "1"
    steps:
      - uses: actions/checkout@v5
        with:
          fetch-depth: 0 # earlier releases are built from the history
          persist-credentials: false
      - run: git config --global --add safe.directory "$GITHUB_WORKSPACE"
      - run: make ${{ matrix.target }}
