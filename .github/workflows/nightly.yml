# make nightly, with a job for each lane: together they exceed the six hours that a job may take.
name: nightly
on:
  schedule:
    - cron: "17 1 * * *"
  workflow_dispatch:
permissions:
  contents: read
concurrency: nightly
defaults:
  run:
    shell: bash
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
        run: |
          lanes=$(make nightly-lanes | jq -Rc 'split(" ")')
          echo "lanes=$lanes" >>"$GITHUB_OUTPUT"

  lane:
    needs: list
    strategy:
      fail-fast: false
      matrix:
        lane: ${{ fromJSON(needs.list.outputs.lanes) }}
    runs-on: ubuntu-24.04
    timeout-minutes: 360
    container: # as in test.yml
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
      - uses: mamba-org/setup-micromamba@v3 # for hack/conda-forge.sh
        if: startsWith(matrix.lane, 'e2e-')
        with:
          micromamba-binary-path: /usr/local/bin/micromamba
          init-shell: none
      - run: make nightly LANES=${{ matrix.lane }}
      - uses: actions/upload-artifact@v6
        if: failure() || cancelled()
        with:
          name: engine-logs-${{ matrix.lane }}-${{ github.run_attempt }}
          # A run that times out leaves its logs in /dev/shm.
          path: |
            ${{ env.E2E_LOGS }}
            /dev/shm/we*/*/dockerd.log
          if-no-files-found: ignore
