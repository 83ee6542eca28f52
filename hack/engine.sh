#!/usr/bin/env bash
# Prints the folder of a Debian tree with an engine in it, and makes the tree
# first where it is missing (a minute, 600 MB): hack/engine.sh 26|28|29.
# Debian has no Docker 29: its daemon is compiled from its Go module, which takes
# some minutes more, and replaces that of sid.
#
#   WEFT_CACHE  where the trees are kept, /var/cache/weft
set -euo pipefail
case ${1:-} in
26) suite=trixie ;;
28 | 29) suite=sid ;;
*) echo "usage: hack/engine.sh 26|28|29" >&2; exit 2 ;;
esac
# The module's version and the release are tags of one commit.
module=github.com/moby/moby/v2 version=v2.0.0-beta.24 release=29.8.1
cache=${WEFT_CACHE:-/var/cache/weft}
tree=$cache/engine-$1
[ "$1" != 29 ] || tree=$cache/engine-$release
mkdir -p "$cache"

# compile_docker_29 DIR writes dockerd and docker-proxy.
compile_docker_29() {
	# No test calls the clients of clouds and of signature services, so they are not optimized.
	local unused flags=('-gcflags=github.com/...=-dwarf=false')
	for unused in cloud.google.com google.golang.org/api go.mongodb.org github.com/{aws,Azure,go-openapi,sigstore}; do
		flags+=("-gcflags=$unused/...=-N -l -dwarf=false")
	done
	GOBIN=$1 GOFLAGS=-trimpath CGO_ENABLED=0 GOGC=400 go install "${flags[@]}" \
		-ldflags "-s -w -X $module/dockerversion.Version=$release" \
		"$module/cmd/dockerd@$version" "$module/cmd/docker-proxy@$version"
}

# Two runs that want the same tree make it once.
exec 9>"$tree.lock"
flock 9
if [ ! -d "$tree" ]; then
	echo "hack/engine.sh: making a tree of Debian $suite in $tree" >&2
	# Under another name first: what was interrupted must not pass for finished.
	rm -rf "$tree".*.unfinished
	new=$(mktemp -d "$tree.XXXXXX.unfinished")
	trap 'wait; rm -rf --one-file-system "$new"' EXIT
	# debootstrap uses only one processor, so the compiler runs beside it.
	debootstrap --variant=minbase --include=docker.io,docker-cli,iptables,nftables,iproute2,busybox-static \
		"$suite" "$new/root" >"$new/log" 2>&1 9>&- &
	bootstrap=$!
	[ "$1" != 29 ] || compile_docker_29 "$new/bin" >&2 9>&-
	wait $bootstrap || { tail -n 30 "$new/log" >&2; exit 1; }
	if [ "$1" = 29 ]; then
		rm -f "$new"/root/usr/{bin,sbin}/{dockerd,docker-proxy}
		mv "$new"/bin/* "$new/root/usr/sbin"
	fi
	mv "$new/root" "$tree"
fi
# Compose and what rootless Docker needs. A tree that is kept gets what it lacks.
tools=(docker-compose procps rootlesskit slirp4netns uidmap)
if [ "$(cat "$tree/.tools" 2>/dev/null)" != "${tools[*]}" ]; then
	echo "hack/engine.sh: installing ${tools[*]} of Debian $suite" >&2
	# The tree may be older than what its list of packages is good for.
	chroot "$tree" apt-get -qq -o Acquire::Check-Valid-Until=false -o Acquire::Languages=none update >&2 9>&-
	DEBIAN_FRONTEND=noninteractive chroot "$tree" apt-get -qq install --no-install-recommends "${tools[@]}" >&2 9>&-
	echo "${tools[*]}" >"$tree/.tools"
fi
echo "$tree"
