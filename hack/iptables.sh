#!/usr/bin/env bash
# Prints a folder with the iptables programs and the nft of a Debian release, and unpacks them
# first where they are missing: hack/iptables.sh bullseye|bookworm|trixie|sid.
# They run with that release's own libraries.
#
#   WEFT_CACHE   where they are kept, /var/cache/weft
#   WEFT_MIRROR  the URL of a Debian mirror that has the release; by default the one that apt uses
set -euo pipefail
suite=${1:-}
if [[ ! $suite =~ ^(bullseye|bookworm|trixie|sid)$ ]]; then
	echo "usage: hack/iptables.sh bullseye|bookworm|trixie|sid" >&2
	exit 2
fi
cache=${WEFT_CACHE:-/var/cache/weft}
tree=$cache/netfilter-$suite
packages=(iptables libxtables12 libmnl0 libnftnl11 libip4tc2 libip6tc2 libc6
	nftables libnftables1 libedit2 libtinfo6 libbsd0 libmd0 libgmp10 libjansson4)

# apt_mirror prints the URL from which this machine gets Debian's own packages.
apt_mirror() {
	local codename
	codename=$(sed -n 's/^VERSION_CODENAME=//p' /etc/os-release)
	# shellcheck disable=SC2016 # apt expands the field
	local targets=(apt-get indextargets --format '$(REPO_URI)')
	{
		"${targets[@]}" 'Label: Debian'
		# A machine without lists of packages knows no labels.
		"${targets[@]}" --no-release-info "Release: $codename" 'Component: main'
	} | sed -n 1p
}

# download MIRROR fetches the packages into the current folder, without touching the machine's lists of packages.
download() {
	mkdir -p state/lists/partial cache/archives/partial
	touch state/status
	echo "deb [signed-by=/usr/share/keyrings/debian-archive-keyring.gpg] $1 $suite main" >sources.list
	local apt=(apt-get -qq -o "Dir::State=$PWD/state" -o "Dir::State::status=$PWD/state/status" -o "Dir::Cache=$PWD/cache"
		-o "Dir::Etc::SourceList=$PWD/sources.list" -o Dir::Etc::SourceParts=- -o APT::Sandbox::User=
		-o Acquire::Check-Valid-Until=false -o Acquire::Languages=none)
	"${apt[@]}" update && "${apt[@]}" download "${packages[@]}"
}

# write_wrappers fills bin/ with scripts that start the programs through the release's dynamic loader.
write_wrappers() {
	local loader extensions name
	loader=$(find root -path '*-linux-gnu*/ld-linux*' -print -quit)
	extensions=$(find root -type d -name xtables -print -quit)
	mkdir bin
	for name in nft {iptables,ip6tables}-{nft,legacy}{,-save,-restore}; do
		cat >"bin/$name" <<-END
			#!/bin/sh
			export XTABLES_LIBDIR="$tree/$extensions"
			exec "$tree/$loader" --library-path "$tree/${loader%/*}:$tree/${extensions%/*}" "$tree/root/usr/sbin/$name" "\$@"
		END
	done
	chmod +x bin/*
}

# Two runs that want the same release unpack it once.
mkdir -p "$cache"
exec 9>"$tree.lock"
flock 9
if [ ! -d "$tree" ]; then
	echo "hack/iptables.sh: unpacking iptables and nft of Debian $suite in $tree" >&2
	# Under another name first: what was interrupted must not pass for finished.
	rm -rf "$tree.unfinished"
	mkdir -p "$tree.unfinished/apt"
	cd "$tree.unfinished/apt"
	if ! download "${WEFT_MIRROR:-$(apt_mirror)}" >&2; then
		echo "hack/iptables.sh: cannot download from Debian $suite; set WEFT_MIRROR to a mirror that has it," \
			"or to Debian's archive if its support has ended" >&2
		exit 1
	fi
	cd ..
	for deb in apt/*.deb; do
		dpkg-deb -x "$deb" root
	done
	rm -r apt
	write_wrappers
	mv "$tree.unfinished" "$tree"
fi
echo "$tree/bin"
