#!/usr/bin/env bash
# Downloads and unpacks the Debian packages of the plugin, unless DIR has them:
# hack/debian-packages.sh ARCH DIR. On another Linux, apt runs in a container.
#   debs/             the packages
#   root/             their files
#   sums              for each file: SHA256 PACKAGE
#   versions          for each package: NAME VERSION ARCH SOURCE SOURCE-VERSION
#   common-licenses/  the texts that copyright files refer to
#   system            the name of the distribution
set -euo pipefail
[ $# = 2 ] || { echo "usage: hack/debian-packages.sh ARCH DIR" >&2; exit 2; }
arch=$1 cache=$2
. "$(dirname "$0")/debian.sh"

# unpack ARCH PACKAGE... downloads packages, and prints an archive of all that is listed above.
unpack() (
	arch=$1
	shift
	dir=$(mktemp -d)
	trap 'rm -rf "$dir"' EXIT
	cd "$dir"
	mkdir -p state/lists/partial cache/archives/partial root
	touch state/status
	apt=(apt-get -q -o "Dir::State=$dir/state" -o "Dir::State::status=$dir/state/status" -o "Dir::Cache=$dir/cache"
		-o "APT::Architecture=$arch" -o "APT::Architectures=$arch" -o APT::Sandbox::User= -o APT::Get::List-Cleanup=false)
	"${apt[@]}" update >log 2>&1 || { cat log >&2; exit 1; }
	"${apt[@]}" download "$@" >>log 2>&1 || { cat log >&2; exit 1; }
	mkdir debs each
	# base-files stays out of root/, where its links would replace directories such as lib.
	dpkg-deb -x base-files_*.deb base
	mv base-files_*.deb debs
	cp -RL base/usr/share/common-licenses .
	system=$(grep -hs '^PRETTY_NAME=' base/usr/lib/os-release | cut -d '"' -f 2) || system="a derivative of Debian"
	echo "$system" >system
	for deb in *.deb; do
		package=${deb%%_*}
		dpkg-deb -x "$deb" root
		dpkg-deb -x "$deb" "each/$package"
		find "each/$package" -type f -exec sha256sum {} + | sed "s/ .*/ $package/" >>sums
		dpkg-deb -W --showformat '${Package} ${Version} ${Architecture} ${source:Package} ${source:Version}\n' "$deb" >>versions
	done
	mv ./*.deb debs
	tar -c debs root sums versions common-licenses system
)

# The iptables variants and what they link with. Downloaded rather than taken
# from the machine, so that every architecture is built in the same way.
packages=(iptables libxtables12 libmnl0 libnftnl11 libip4tc2 libip6tc2 libnetfilter-conntrack3 libnfnetlink0 libc6 ca-certificates)
packages+=(base-files) # for the licenses, which a slim system may lack
if [ "$(cat "$cache/done" 2>/dev/null)" != "${packages[*]}" ]; then
	download=(unpack "$arch" "${packages[@]}")
	if ! is_debian; then
		need_docker "Debian's apt"
		download=(in_debian "${download[@]}")
	fi
	echo "downloading iptables for $arch"
	rm -rf "$cache"
	mkdir -p "$cache"
	"${download[@]}" </dev/null >"$cache/files.tar"
	tar -xf "$cache/files.tar" -C "$cache"
	rm "$cache/files.tar"
	echo "${packages[*]}" >"$cache/done"
fi
