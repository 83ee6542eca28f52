#!/usr/bin/env bash
# Packs the directory that hack/plugin.sh made into one file, which unpacks to
# weft-plugin: hack/bundle.sh DIR FILE. The same files make the same archive.
set -euo pipefail
[ $# = 2 ] || { echo "usage: hack/bundle.sh DIR FILE" >&2; exit 2; }
top=$(cd "$(dirname "$0")/.." && pwd)
link=$(mktemp -d) # a directory from the Dockerfile has no link to the command
trap 'rm -rf "$link"' EXIT
ln -s rootfs/weft "$link/weft"
tar -c --sort=name --owner=0 --group=0 --numeric-owner --mode=u+rw,go=rX --mtime="@${SOURCE_DATE_EPOCH:-$(date +%s)}" \
	--transform 's,^,weft-plugin/,S' -C "$(realpath "$1")" config.json rootfs -C "$link" weft -C "$top" LICENSE | gzip -n >"$2"
