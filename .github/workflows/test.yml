# make test and make test-all, with a job for each lane. The jobs run side by side, so no tests take turns as in .ci/run.
name: test
on:
  push:
    branches: [main]
  pull_request:
  workflow_call:
permissions:
  contents: read
jobs:
  list:
    runs-on: ubuntu-24.04
    timeout-minutes: 10
    outputs:
      lanes: ${{ steps.list.outputs.lanes }}
    steps:
      - uses: actions/checkout@v5
        with:
          persist-credentials: false
      - id: list
        shell: bash # with pipefail
        run: |
          for target in test test-all; do
            make "$target-lanes" | jq -R --arg target "$target" 'split(" ")[] | {target: $target, lane: .}'
          done >"$RUNNER_TEMP/lanes.json"
          lanes=$(jq -sc . "$RUNNER_TEMP/lanes.json")
          echo "lanes=$lanes" >>"$GITHUB_OUTPUT"

  lane:
    name: ${{ matrix.lane }}
    needs: list
    strategy:
      fail-fast: false
      matrix:
        include: ${{ fromJSON(needs.list.outputs.lanes) }}
    runs-on: ubuntu-24.04
    timeout-minutes: 120
    # The tests need Debian 12 and root, and start engines in namespaces of their own.
    container:
      image: golang:1.27-bookworm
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
      - run: make ${{ matrix.target }} LANES=${{ matrix.lane }}
      - uses: actions/upload-artifact@v6
        if: failure() || cancelled()
        with:
          name: engine-logs-${{ matrix.lane }}-${{ github.run_attempt }}
          # A run that times out leaves its logs in /dev/shm.
          path: |
            ${{ env.E2E_LOGS }}
            /dev/shm/we*/*/dockerd.log
          if-no-files-found: ignore
