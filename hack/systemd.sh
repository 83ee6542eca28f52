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
# NETWORK_OF=PID, systemd has the network namespace of that process. With
# TREE=DIR, it boots the tree of hack/managers.sh instead of this machine's files,
# with udev and all enabled services. The command gets systemd's process ID on
# this machine in SYSTEMD_PID.
set -euo pipefail
[ $# -gt 1 ] || { echo "usage: hack/systemd.sh DIR COMMAND [ARG...]" >&2; exit 2; }
shared=$(cd "$1" && pwd)
shift
cgroup=$(findmnt -nfo TARGET -t cgroup2)/weft-systemd-$$ || { echo "hack/systemd.sh: needs a mount of cgroup2" >&2; exit 1; }
work=$(mktemp -d) pid=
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

# mount_sys_for_udev mounts a writable /sys, without which udev does not start.
# All below it is read-only, except the links of this network namespace.
mount_sys_for_udev() {
	mount -t sysfs sysfs sys
	mount --bind sys/devices/virtual/net sys/devices/virtual/net
	for dir in sys/*; do
		mount --rbind "$dir" "$dir"
		mount -o remount,bind,ro "$dir"
	done
}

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
	mount -t overlay -o "lowerdir=${TREE:-/},upperdir=$layer/files,workdir=$layer/work" overlay "$work/root"
	cd "$work/root"
	mount -t proc proc proc
	mount --bind proc/sys/net proc/sys/net # of its own network namespace
	mount --rbind proc/sys proc/sys
	mount -o remount,bind,ro proc/sys
	if [ -n "${TREE:-}" ]; then
		target=multi-user.target
		mount_sys_for_udev
		# Docker cannot keep its layers on an overlay file system.
		mkdir -p "$layer/docker" var/lib/docker
		mount --bind "$layer/docker" var/lib/docker
	else
		target=basic.target
		mount -t sysfs -o ro sysfs sys
		: >etc/machine-id
	fi
	mount -t cgroup2 cgroup2 sys/fs/cgroup
	mount -t tmpfs -o mode=755 dev dev
	for node in null zero full random urandom tty; do
		cp -a /dev/$node dev/$node
	done
	mkdir dev/pts dev/shm
	mount -t devpts -o newinstance,ptmxmode=0666 devpts dev/pts
	ln -s pts/ptmx dev/ptmx
	mount -t tmpfs -o mode=755 run run
	mkdir run/dir run/before
	mount --bind "$shared" run/dir
	mount -o remount,bind,ro run/dir
	pivot_root . run/before
	umount -l /run/before
	mount --make-rshared /
	container=weft exec setpriv --bounding-set=-sys_time,-sys_module,-sys_rawio,-syslog /lib/systemd/systemd --unit=$target
}
export -f boot mount_sys_for_udev
export work shared
mkdir "$cgroup"
network="unshare --net"
[ -z "${NETWORK_OF:-}" ] || network="nsenter -n -t $NETWORK_OF"
# A cgroup namespace begins where the process is that makes it.
bash -c 'echo $$ >"$1/cgroup.procs" && exec $2 unshare --cgroup --pid --fork --kill-child --mount --uts --ipc bash -ec boot' - "$cgroup" "$network" &
pid=$!
first=
for _ in $(seq 600); do
	[ -d "/proc/$pid" ] || break
	first=$(pgrep -P "$pid" -x systemd || true)
	[ -n "$first" ] && nsenter -at "$first" systemctl is-active --quiet basic.target 2>/dev/null && break
	sleep 0.2
done
[ -n "$first" ] || { echo "hack/systemd.sh: systemd does not start" >&2; exit 1; }
SYSTEMD_PID=$first nsenter -at "$first" "$@"
