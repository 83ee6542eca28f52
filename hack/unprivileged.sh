#!/usr/bin/env bash
# Runs go test ./... as an ordinary user would, although root calls it: each test
# binary runs as nobody, with that user's PATH and no other variable. The build
# is root's, to share its cache. Arguments go to go test.
set -euo pipefail

if [ "${1:-}" = exec ]; then
	# go test keeps the binary in a directory that only its own user may enter.
	binary=$(mktemp -d -p "$BINARIES")/${2##*/}
	chmod 755 "${binary%/*}"
	install -m 755 "$2" "$binary"
	trap 'rm -f "$binary"' EXIT
	setpriv --reuid nobody --regid nogroup --clear-groups \
		env -i HOME=/nonexistent PATH=/usr/local/bin:/usr/bin:/bin "$binary" "${@:3}"
	exit
fi

cd "$(dirname "$0")/.."
# The clone may be where nobody cannot read it, as below /root.
work=$(mktemp -d -p /tmp)
trap 'rm -rf "$work"' EXIT
mkdir "$work/source" "$work/binaries"
tar -c --exclude ./.git --exclude ./build . | tar -x -C "$work/source"
chmod -R a+rX "$work"
cd "$work/source"
BINARIES=$work/binaries go test -exec "$work/source/hack/unprivileged.sh exec" "$@" ./...
