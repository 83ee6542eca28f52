#!/usr/bin/env bash
# Builds the plugin's bundle, config.json, rootfs/ and weft, in OUT for ARCH:
# hack/plugin.sh OUT ARCH BINARY. It needs no root. On Debian it needs no engine
# either; elsewhere, apt runs in a container.
set -euo pipefail
out=$1 arch=$2 binary=$3
cd "$(dirname "$0")/.."
. hack/debian.sh

case $arch in
amd64) machine=62 triplet=x86_64-linux-gnu loader=lib64/ld-linux-x86-64.so.2 ;;
arm64) machine=183 triplet=aarch64-linux-gnu loader=lib/ld-linux-aarch64.so.1 ;;
*) echo "no iptables known for architecture $arch; build with the Dockerfile" >&2; exit 1 ;;
esac

# unpack ARCH PACKAGE... downloads packages, and prints an archive that has them
# in debs/ and their files in root/.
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
	for deb in *.deb; do dpkg-deb -x "$deb" root; done
	mkdir debs
	mv ./*.deb debs
	tar -c debs root
)

# The iptables variants and what they link with. Downloaded rather than taken
# from the machine, so that every architecture is built in the same way.
packages=(iptables libxtables12 libmnl0 libnftnl11 libip4tc2 libip6tc2 libnetfilter-conntrack3 libnfnetlink0 libc6 ca-certificates)
cache=$PWD/build/cache/$arch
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

rm -rf "$out"
mkdir -p "$out"/rootfs/{usr/sbin,usr/lib/"$triplet"/xtables,"${loader%/*}",run/docker/plugins,var/lib/weft,tmp}
root=$out/rootfs
cp "$binary" "$root/weft"
ln -s rootfs/weft "$out/weft"
from=$cache/root

# find_one prints the file of that name, wherever this release keeps it.
find_one() { find "$from" -path "*/$1" -print -quit | grep . || { echo "no $1 in ${packages[*]}" >&2; exit 1; }; }

for f in xtables-nft-multi xtables-legacy-multi; do cp "$(find_one "sbin/$f")" "$root/usr/sbin/"; done
for v in nft legacy; do
	ln -s "xtables-$v-multi" "$root/usr/sbin/iptables-$v"
	ln -s "xtables-$v-multi" "$root/usr/sbin/ip6tables-$v"
done
# All extensions, not only those of our own rule: listing a chain of somebody
# else fails at the first rule whose extension is missing.
cp -P "$(dirname "$(find_one xtables/libxt_mark.so)")"/lib*.so "$root/usr/lib/$triplet/xtables/"
for f in libxtables.so.12 libmnl.so.0 libnftnl.so.11 libip4tc.so.2 libip6tc.so.2 libnetfilter_conntrack.so.3 libnfnetlink.so.0 libc.so.6 libm.so.6; do
	cp -L "$(find_one "$triplet/$f")" "$root/usr/lib/$triplet/$f"
done
cp -L "$(find_one "${loader##*/}")" "$root/$loader"
# The public CAs, for address servers. Those of the machine may include private ones.
mkdir -p "$root/etc/ssl/certs"
awk 1 "$from"/usr/share/ca-certificates/mozilla/*.crt >"$root/etc/ssl/certs/ca-certificates.crt"
cp plugin.json "$out/config.json"
# weft install compares the number in the description. A VERSION that is only a name leaves that of the source.
if [[ ${VERSION:-} =~ ^v?([0-9]+\.[0-9]+\.[0-9]+([-+][0-9A-Za-z.+-]+)?)$ ]]; then
	sed -i "s/\"weft [0-9][^ ]*: /\"weft ${BASH_REMATCH[1]}: /" "$out/config.json"
fi

# Everything is for this architecture: the low byte of e_machine in the ELF header.
for f in "$root/weft" "$root/$loader" "$root"/usr/sbin/xtables-*-multi "$root/usr/lib/$triplet"/lib* "$root/usr/lib/$triplet"/xtables/lib*.so; do
	is=$(od -An -tu1 -j18 -N1 "$f" | tr -d ' ')
	[ "$is" = $machine ] || { echo "$f is for ELF machine ${is:-unknown}, and $arch is $machine" >&2; exit 1; }
done

# What cannot run in the rootfs alone is found here and not in production. In
# a network namespace, because iptables-legacy makes its tables when asked.
if [ "${triplet%%-*}" = "$(uname -m)" ] && [ "$(id -u)" = 0 ]; then
	for v in iptables-nft ip6tables-nft iptables-legacy ip6tables-legacy; do
		for m in mark comment conntrack addrtype connlabel statistic; do # of each set of libraries one
			unshare -n chroot "$root" "/usr/sbin/$v" -m $m -h >/dev/null
		done
	done
	chroot "$root" /weft version
	rm -f "$root/run/xtables.lock"
fi
echo "$out: $(du -sh "$out" | cut -f1)"
