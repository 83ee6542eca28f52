#!/usr/bin/env bash
# Runs golangci-lint and actionlint. Compiling them takes minutes, so a machine
# with micromamba takes conda-forge's builds of the same versions.
set -euo pipefail
cd "$(dirname "$0")/.."
golangci_version=2.12.2 actionlint_version=1.7.12

golangci=(go run "github.com/golangci/golangci-lint/v2/cmd/golangci-lint@v$golangci_version")
actionlint=(go run "github.com/rhysd/actionlint/cmd/actionlint@v$actionlint_version")
prefix=${XDG_CACHE_HOME:-$HOME/.cache}/weft/linters-$golangci_version-$actionlint_version
if [ ! -e "$prefix/done" ] && command -v micromamba >/dev/null; then
	rm -rf "$prefix"
	if micromamba create -qy -p "$prefix" --override-channels -c conda-forge --no-deps \
		"golangci-lint=$golangci_version" "actionlint=$actionlint_version"; then
		touch "$prefix/done"
	fi
fi
if [ -e "$prefix/done" ]; then
	golangci=("$prefix/bin/golangci-lint")
	actionlint=("$prefix/bin/actionlint")
fi

# The cache holds findings with their absolute paths. Those of another clone
# would match no exclusion of .golangci.yml, so each clone has its own cache.
export GOLANGCI_LINT_CACHE=$PWD/build/lint-cache

"${golangci[@]}" run
"${actionlint[@]}" -shellcheck= -pyflakes= .github/workflows/*.yml
