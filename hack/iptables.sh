#!/usr/bin/env bash
# Prints a folder with the iptables programs and the nft of a Debian release, and unpacks them
# first where they are missing: hack/iptables.sh bullseye|bookworm|trixie|sid.
# They run with that release's own libraries.
#
#   WEFT_CACHE   where they are kept, /var/cache/weft
#   WEFT_MIRROR  the URL of a Debian mirror that has the release; see hack/debian-release.sh
set -euo pipefail
. "$(dirname "$0")/debian-unpack.sh"
suite=${1:-}
if [[ ! $suite =~ ^(bullseye|bookworm|trixie|sid)$ ]]; then
	echo "usage: hack/iptables.sh bullseye|bookworm|trixie|sid" >&2
	exit 2
fi
cache=${WEFT_CACHE:-/var/cache/weft}
tree=$cache/netfilter-$suite
packages=(iptables libxtables12 libmnl0 libnftnl11 libip4tc2 libip6tc2 libc6
	nftables libnftables1 libedit2 libtinfo6 libbsd0 libmd0 libgmp10 libjansson4)

write_wrappers() {
	local extensions name
	extensions=$(find root -type d -name xtables -print -quit)
	for name in nft {iptables,ip6tables}-{nft,legacy}{,-save,-restore}; do
		wrap "$tree" "$name" "XTABLES_LIBDIR=$tree/$extensions"
	done
}

unpack_once "$tree" "$suite" write_wrappers "${packages[@]}"
echo "$tree/bin"
