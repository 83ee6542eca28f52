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
      E2E_LOGS: /tmp/engine-logs
    steps:
      - uses: actions/checkout@v5
        with:
          fetch-depth: 0 # earlier releases are built from the history
          persist-credentials: false
      - run: git config --global --add safe.directory "$GITHUB_WORKSPACE"
      - run: .github/prepare-runner.sh
      - run: make ${{ matrix.target }}
      - uses: actions/upload-artifact@v6
        if: failure() || cancelled()
        with:
          name: engine-logs-${{ matrix.target }}-${{ github.run_attempt }}
          # A run that times out leaves its logs in /dev/shm.
          path: |
            ${{ env.E2E_LOGS }}
            /dev/shm/we*/*/dockerd.log
          if-no-files-found: ignore
