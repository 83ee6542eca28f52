#!/usr/bin/env bash
# Copies the manual, the examples and the files that they link to into a bundle: hack/manual.sh DIR.
set -euo pipefail
[ $# = 1 ] || { echo "usage: hack/manual.sh DIR" >&2; exit 2; }
out=$(cd "$1" && pwd)
cd "$(dirname "$0")/.."

# Not whole directories: docs/ has tests, and somebody's wg0.conf or .env may lie beside an example.
mkdir -p "$out"/{docs/design,docs/guides,docs/reference,examples/cluster,examples/routed,contrib/weft-ipam,contrib/prometheus}
cp docs/*.{md,png,svg,yaml} "$out/docs"
cp docs/design/*.md "$out/docs/design"
cp docs/guides/*.md "$out/docs/guides"
cp docs/reference/*.md "$out/docs/reference"
cp examples/README.md examples/*.yaml "$out/examples"
cp examples/cluster/*.yaml "$out/examples/cluster"
cp examples/routed/{compose.yaml,Dockerfile,bird.conf,frr.conf} "$out/examples/routed"
cp contrib/weft-ipam/README.md "$out/contrib/weft-ipam"
cp contrib/prometheus/{alerts.yml,grafana.json,prometheus.yml} "$out/contrib/prometheus"
cp README.md CHANGELOG.md "$out"
# A bundle has no source, so links to it become plain text.
source_dirs='\.github|cmd|driver|e2e|hack|internal|ipam|overlay'
for page in CONTRIBUTING.md RELEASING.md; do
	sed -E "s,\[([^]]*)\]\(($source_dirs)/[^)]*\),\1,g" "$page" >"$out/$page"
done
