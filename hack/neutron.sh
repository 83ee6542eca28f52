#!/usr/bin/env bash
# Prints a folder with the files of Debian's Neutron, and makes it first where it
# is missing. With "site", the folder also has OVN, MariaDB and Keystone. The
# packages are unpacked, not installed: tests lay the folder over /usr in a mount
# namespace of their own.
#
#   WEFT_CACHE  where the folders are kept, /var/cache/weft
set -euo pipefail
case ${1:-} in
"") name=neutron packages=(python3-neutron) ;;
site) name=neutron-site packages=(python3-neutron python3-keystone mariadb-server openvswitch-switch ovn-central ovn-host) ;;
*) echo "usage: hack/neutron.sh [site]" >&2; exit 2 ;;
esac
cache=${WEFT_CACHE:-/var/cache/weft}
tree=$cache/$name
mkdir -p "$cache"
exec 9>"$tree.lock"
flock 9
if [ ! -d "$tree" ]; then
	echo "hack/neutron.sh: unpacking ${packages[*]} in $tree" >&2
	# Under another name first: what was interrupted must not pass for finished.
	new=$tree.unfinished
	rm -rf "$new"
	mkdir -p "$new/debs/partial" "$new/usr"
	fetch() { # only what this machine lacks
		apt-get install -qq -y --download-only --no-install-recommends -o Debug::NoLocking=1 -o APT::Sandbox::User=root \
			-o Dir::Cache::archives="$new/debs" "${packages[@]}"
	}
	fetch >&2 || { apt-get update -q && fetch; } >&2 # the list of packages may be old
	# There are none if the machine has everything.
	find "$new/debs" -name '*.deb' -print0 | xargs -0 -r -P 2 -I{} dpkg-deb -x {} "$new"
	rm -r "$new/debs"
	# Debian has this program in a package with services.
	printf '#!/usr/bin/python3\nfrom neutron.cmd.eventlet.server import main\nmain()\n' >"$new/neutron-server"
	chmod +x "$new/neutron-server"
	mv "$new" "$tree"
fi
echo "$tree"
