#!/usr/bin/env bash
# Runs shell commands in a tree of the kind host, with this machine's Go and a
# read-only /usr: unshare --mount in-tree.sh TREE ENGINE_DIR COMMANDS.
set -euo pipefail
root=$1 engine=$2
mount --bind -o ro "$root/usr" "$root/usr"
mount --bind -o ro "$GOROOT" "$root/usr/local/go"
mount --bind -o ro "$GOMODCACHE" "$root/go/pkg/mod"
mount --bind "$GOCACHE" "$root/go/cache"
for dir in /dev /proc /sys "$engine"; do
	mkdir -p "$root$dir"
	mount --rbind "$dir" "$root$dir"
done
unset GOROOT GOMODCACHE TMPDIR
HOME=/tmp GOPATH=/go GOCACHE=/go/cache GOPROXY=off exec chroot "$root" bash -ec "cd /src; $3" 2>&1
