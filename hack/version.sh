#!/usr/bin/env bash
# Prints the version number that stands in the source.
set -euo pipefail
sed -n 's/^const Version = "\(.*\)"$/\1/p' "$(dirname "$0")/../internal/release/release.go"
