#!/usr/bin/env bash
# Copies the manual, docs/ and examples/, into a bundle: hack/manual.sh DIR.
set -euo pipefail
[ $# = 1 ] || { echo "usage: hack/manual.sh DIR" >&2; exit 2; }
out=$(cd "$1" && pwd)
cd "$(dirname "$0")/.."

# Not whole directories: docs/ has tests, and somebody's wg0.conf or .env may lie beside an example.
mkdir -p "$out"/{docs/design,docs/guides,examples/cluster,examples/routed}
cp docs/*.{md,png,svg,yaml} "$out/docs"
cp docs/design/*.md "$out/docs/design"
cp docs/guides/*.md "$out/docs/guides"
cp examples/*.yaml "$out/examples"
cp examples/cluster/*.yaml "$out/examples/cluster"
cp examples/routed/{compose.yaml,Dockerfile,bird.conf,frr.conf} "$out/examples/routed"
