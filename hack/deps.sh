#!/usr/bin/env bash
# Installs the missing Debian packages that make test needs, with "all" those of
# make test-all, and with "nightly" those of make nightly. On another Linux, it
# names the programs that make test lacks.
set -euo pipefail
. "$(dirname "$0")/debian.sh"
tier=${1:-test}
[[ $tier =~ ^(test|all|nightly)$ ]] || { echo "usage: hack/deps.sh [all|nightly]" >&2; exit 2; }

if ! is_debian; then
	[ "$tier" = test ] || { echo "these tests need Debian 12; on this system, type make test" >&2; exit 1; }
	missing=()
	for p in busybox conntrack curl dnsmasq docker docker-registry dockerd etcd git ip iptables-legacy iptables-nft \
		modprobe nft nsenter pgrep sysctl tc tcpdump unshare; do
		command -v $p >/dev/null || missing+=("$p")
	done
	[ ${#missing[@]} -gt 0 ] || exit 0
	echo "make test lacks these programs: ${missing[*]}; install them with your package manager" >&2
	exit 1
fi

need=(busybox-static ca-certificates conntrack curl dnsmasq-base docker-registry etcd-server iproute2
	iptables kmod nftables procps tcpdump)
command -v dockerd >/dev/null || need+=(docker.io) # any engine will do
if [ "$tier" != test ]; then
	need+=(avahi-daemon bird2 chromium cpio debootstrap docker-compose docker.io firewalld fonts-dejavu-core gcc
		etcd-client frr ipvsadm isc-dhcp-relay isc-dhcp-server libc6-dev minisign prometheus
		miniupnpc openvswitch-switch qemu-system-x86 rootlesskit rpm runit-helper slirp4netns systemd tinc ufw
		e2fsprogs ipset radvd socat uidmap wireguard-go wireguard-tools xz-utils)
fi
[ "$tier" != nightly ] || need+=(qemu-system-arm)
missing=()
for p in "${need[@]}"; do
	dpkg-query -W -f '${Status}' "$p" 2>/dev/null | grep -q 'ok installed' || missing+=("$p")
done
# download fetches programs that must not be installed: here, their packages would start
# Neutron, or take over this machine's network. Kea is from another release of Debian.
download() {
	[ "$tier" = test ] || "$(dirname "$0")/kea.sh" >/dev/null
	[ "$tier" = test ] || "$(dirname "$0")/neutron.sh" >/dev/null
	[ "$tier" = nightly ] || return 0
	"$(dirname "$0")/traefik.sh" >/dev/null || echo "hack/deps.sh: no Traefik, which the nightly tests of e2e/ need" >&2
	"$(dirname "$0")/caddy.sh" >/dev/null || echo "hack/deps.sh: no Caddy, which the nightly tests of e2e/ need" >&2
	"$(dirname "$0")/docker-compose.sh" >/dev/null || echo "hack/deps.sh: no Compose 5, which the nightly tests of e2e/ need" >&2
	"$(dirname "$0")/postgres.sh" >/dev/null
	"$(dirname "$0")/managers.sh" >/dev/null
}
[ ${#missing[@]} -eq 0 ] && { download; exit 0; }
echo "installing: ${missing[*]}"
# The tests start all services themselves: keep the packages from starting them.
policy=/usr/sbin/policy-rc.d
if [ ! -e $policy ]; then
	printf '#!/bin/sh\nexit 101\n' >$policy
	chmod +x $policy
	trap 'rm -f $policy' EXIT
fi
export DEBIAN_FRONTEND=noninteractive
apt-get update -q
# From Debian 13 on, the client of docker.io is a package of its own.
if [[ " ${missing[*]} " == *" docker.io "* ]] && apt-cache show docker-cli >/dev/null 2>&1; then
	missing+=(docker-cli)
fi
apt-get install -q -y --no-install-recommends "${missing[@]}"
download
# The packages of these have them start at the next boot.
declare -A service=([docker-registry]=docker-registry [etcd-server]=etcd [firewalld]=firewalld
	[ipvsadm]=ipvsadm [isc-dhcp-relay]=isc-dhcp-relay [isc-dhcp-server]=isc-dhcp-server
	[prometheus]=prometheus [tinc]=tinc
	[avahi-daemon]=avahi-daemon [bird2]=bird [frr]=frr [openvswitch-switch]=openvswitch-switch)
for p in "${missing[@]}"; do
	if [[ -n ${service[$p]:-} && -d /run/systemd/system ]]; then
		systemctl disable -q "${service[$p]}"
	fi
done
