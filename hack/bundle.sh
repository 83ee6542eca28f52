#!/usr/bin/env bash
# Packs the directory that hack/plugin.sh made into one file, which unpacks to
# weft-plugin: hack/bundle.sh DIR FILE. The same files make the same archive.
set -euo pipefail
[ $# = 2 ] || { echo "usage: hack/bundle.sh DIR FILE" >&2; exit 2; }
top=$(cd "$(dirname "$0")/.." && pwd)
. "$top/hack/debian.sh"

# normalize TIME copies an archive from stdin to stdout, with a fixed order, owner
# and time. It needs GNU tar; Alpine has that of BusyBox.
normalize() (
	dir=$(mktemp -d)
	trap 'rm -rf "$dir"' EXIT
	tar -x --no-same-owner -m -C "$dir"
	parts=(config.json rootfs weft LICENSE NOTICES.txt README.md CHANGELOG.md CONTRIBUTING.md RELEASING.md contrib docs examples)
	[ ! -d "$dir/share" ] || parts+=(share)
	tar -c --sort=name --owner=0 --group=0 --numeric-owner --mode=u+rw,go=rX --mtime="@$1" \
		--transform 's,^,weft-plugin/,S' -C "$dir" "${parts[@]}"
)

filter=(normalize "${SOURCE_DATE_EPOCH:-$(date +%s)}")
if [[ $(tar --version 2>&1) != *"GNU tar"* ]]; then
	need_docker "GNU tar"
	filter=(in_debian "${filter[@]}")
fi
files=$(mktemp -d)
trap 'rm -rf "$files"' EXIT
cp -RP "$1/config.json" "$1/rootfs" "$top/LICENSE" "$files"
[ ! -d "$1/share" ] || cp -R "$1/share" "$files" # man pages and completion, from make plugin
ln -s rootfs/weft "$files/weft" # a directory from the Dockerfile has no link to the command
ln -s rootfs/NOTICES.txt "$files/NOTICES.txt"
"$top/hack/manual.sh" "$files"
tar -c -C "$files" . | "${filter[@]}" | gzip -n >"$2"
