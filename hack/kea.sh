#!/usr/bin/env bash
# Prints a folder with kea-dhcp4 and kea-dhcp6 of Debian 13, and unpacks them first where they are
# missing. Unlike that of Debian 12, this Kea keeps a released lease for its client.
#
#   WEFT_CACHE   where they are kept, /var/cache/weft
#   WEFT_MIRROR  the URL of a Debian mirror; see hack/debian-release.sh
set -euo pipefail
. "$(dirname "$0")/debian-unpack.sh"
suite=trixie
tree=${WEFT_CACHE:-/var/cache/weft}/kea-$suite
packages=(kea-common kea-dhcp4-server kea-dhcp6-server libc6 libgcc-s1 libstdc++6 liblog4cplus-2.0.5t64
	libssl3t64 libzstd1 zlib1g libmariadb3 libpq5 libldap2 libsasl2-2
	libgssapi-krb5-2 libkrb5-3 libkrb5support0 libk5crypto3 libcom-err2 libkeyutils1)

write_wrappers() {
	wrap "$tree" kea-dhcp4
	wrap "$tree" kea-dhcp6
}

unpack_once "$tree" $suite write_wrappers "${packages[@]}"
echo "$tree/bin"
