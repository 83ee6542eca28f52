#!/usr/bin/env bash
# Prints a folder with the Debian packages of a resolver, and downloads them first where they are
# missing: hack/resolver-packages.sh dnsmasq|systemd-resolved|NetworkManager.
# Only test hosts install them: here, they would take over this machine's DNS.
#
#   WEFT_CACHE  where they are kept, /var/cache/weft
set -euo pipefail
version_of() { dpkg-query -W -f '${Version}' "$1"; }
# Two of them need the very version of a package that this machine has.
case ${1:-} in
dnsmasq) packages=("dnsmasq=$(version_of dnsmasq-base)") ;;
systemd-resolved) packages=("systemd-resolved=$(version_of systemd)") ;;
NetworkManager) packages=(network-manager libndp0 libnm0) ;;
*) echo "usage: hack/resolver-packages.sh dnsmasq|systemd-resolved|NetworkManager" >&2; exit 2 ;;
esac
dir=${WEFT_CACHE:-/var/cache/weft}/debs-${packages[0]}
mkdir -p "${dir%/*}"
exec 9>"$dir.lock"
flock 9
if [ ! -d "$dir" ]; then
	# Under another name first: what was interrupted must not pass for finished.
	rm -rf "$dir.unfinished"
	mkdir "$dir.unfinished"
	env -C "$dir.unfinished" apt-get download -qq -o APT::Sandbox::User=root "${packages[@]}" >&2 ||
		{ echo "hack/resolver-packages.sh: Debian no longer has ${packages[*]}; upgrade this machine's packages" >&2; exit 1; }
	mv "$dir.unfinished" "$dir"
fi
echo "$dir"
