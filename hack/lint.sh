#!/usr/bin/env bash
# Runs golangci-lint and actionlint. They are compiled here, because golangci-lint
# refuses code for a later Go than the one that it was built with.
set -euo pipefail
cd "$(dirname "$0")/.."
golangci=github.com/golangci/golangci-lint/v2/cmd/golangci-lint@v2.16.0
actionlint=github.com/rhysd/actionlint/cmd/actionlint@v1.7.12

# The cache holds findings with their absolute paths. Those of another clone
# would match no exclusion of .golangci.yml, so each clone has its own cache.
export GOLANGCI_LINT_CACHE=$PWD/build/lint-cache

# Most of this code is linters that are turned off. The costly analyses are not from GitHub, and stay optimized.
quickly='-gcflags=github.com/...=-N -l -dwarf=false'

go run "$quickly" "$golangci" run
go run "$quickly" "$actionlint" -shellcheck= -pyflakes= .github/workflows/*.yml
