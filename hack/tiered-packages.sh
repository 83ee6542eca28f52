#!/usr/bin/env bash
# Lists the packages whose tests import internal/testutil/tiertest, directly or not.
# All others run the same tests in every tier, so make test has run them in full.
set -euo pipefail
cd "$(dirname "$0")/.."
"${GO:-go}" list -test -f '{{.ImportPath}} {{.Deps}}' ./... |
	sed -n 's,^\([^ ]*\)\.test .*/internal/testutil/tiertest.*,\1,p'
