#!/usr/bin/env bash
# Runs a command as root under a systemd of its own: hack/systemd.sh DIR COMMAND
# [ARG...]. The output and the exit status are the command's. DIR is /run/dir
# there.
#
# systemd has this machine's files below a layer of memory, and its own
# namespaces and cgroup. Whatever of the machine it could change is read-only:
# at its start it empties /tmp and sets the kernel's parameters.
#
# With DISK=DIR, that layer is in DIR, so that the next call is a reboot. With
# NETWORK_OF=PID, systemd has the network namespace of that process.
set -euo pipefail
[ $# -gt 1 ] || { echo "usage: hack/systemd.sh DIR COMMAND [ARG...]" >&2; exit 2; }
shared=$(cd "$1" && pwd)
shift
work=$(mktemp -d) pid=
cgroup=$(findmnt -nfo TARGET -t cgroup2)/weft-systemd-$$
finish() {
	[ -z "$pid" ] || { kill -9 "$pid" && wait "$pid"; } 2>/dev/null || true
	for _ in $(seq 50); do # the kernel takes a moment
		find "$cgroup" -depth -type d -exec rmdir {} + 2>/dev/null && break
		sleep 0.1
	done
	rmdir "$work"
}
trap finish EXIT
trap 'exit 130' INT
trap 'exit 143' TERM

# boot becomes process 1 of the new namespaces.
boot() {
	mount --make-rprivate /
	mount -t tmpfs memory "$work"
	layer=${DISK:-$work}
	mkdir -p "$work"/root "$layer"/{files,work}
	# Whiteouts hide the state of this machine's own Docker and weft.
	install -d -m 755 "$layer"/files/var/lib
	for state in /var/lib/{docker,containerd,weft*}; do
		[ ! -e "$state" ] || [ -e "$layer/files$state" ] || mknod "$layer/files$state" c 0 0
	done
	mount -t overlay -o "lowerdir=/,upperdir=$layer/files,workdir=$layer/work" overlay "$work/root"
	cd "$work/root"
	mount -t proc proc proc
	mount --bind proc/sys/net proc/sys/net # of its own network namespace
	mount --rbind proc/sys proc/sys
	mount -o remount,bind,ro proc/sys
	mount -t sysfs -o ro sysfs sys
	mount -t cgroup2 cgroup2 sys/fs/cgroup
	mount -t tmpfs -o mode=755 dev dev
	for node in null zero full random urandom tty; do
		touch dev/$node
		mount --bind /dev/$node dev/$node
	done
	mkdir dev/pts dev/shm
	mount -t devpts -o newinstance,ptmxmode=0666 devpts dev/pts
	ln -s pts/ptmx dev/ptmx
	mount -t tmpfs run run
	mkdir run/dir run/before
	mount --bind "$shared" run/dir
	mount -o remount,bind,ro run/dir
	: >etc/machine-id
	pivot_root . run/before
	umount -l /run/before
	container=weft exec /lib/systemd/systemd --unit=basic.target
}
export -f boot
export work shared
mkdir "$cgroup"
network="unshare --net"
[ -z "${NETWORK_OF:-}" ] || network="nsenter -n -t $NETWORK_OF"
# A cgroup namespace begins where the process is that makes it.
bash -c 'echo $$ >"$1/cgroup.procs" && exec $2 unshare --cgroup --pid --fork --kill-child --mount --uts --ipc bash -ec boot' - "$cgroup" "$network" &
pid=$!
first=
for _ in $(seq 100); do
	first=$(pgrep -P "$pid" || true)
	[ -n "$first" ] && nsenter -at "$first" systemctl is-active --quiet basic.target 2>/dev/null && break
	sleep 0.2
done
[ -n "$first" ] || { echo "hack/systemd.sh: systemd does not start" >&2; exit 1; }
nsenter -at "$first" "$@"
