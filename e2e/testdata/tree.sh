#!/usr/bin/env bash
# Makes a small root file system from this machine's programs: tree.sh KIND DIR.
#   busybox  stands in for the image busybox
#   apt      for debian:bookworm-slim, with the packages that make plugin has downloaded
#   golang   for the image golang, with weft's modules
#   host     for Alpine: BusyBox, bash, make, Docker's client, and weft's source in /src
set -euo pipefail
kind=$1 root=$2
cd "$(dirname "$0")/../.."

# add PROGRAM... copies programs and their libraries.
add() {
	local file
	for file in $(type -P "$@"); do
		echo "$file"
		ldd "$file" 2>/dev/null | grep -o '/[^ ]*' || true # a static program has none
	done | sort -u | xargs cp -L --parents --remove-destination -t "$root"
}

mkdir -p "$root"/{bin,dev,etc,proc,run,sys,tmp,usr/local/bin}
cp "$(command -v busybox)" "$root/bin/"
chroot "$root" /bin/busybox --install -s /bin
rm -f "$root"/bin/dpkg*

case $kind in
apt)
	add bash tar dpkg dpkg-deb apt-get /usr/lib/apt/methods/{copy,file,store}
	cp -R --parents /usr/share/dpkg "$root"
	mkdir -p "$root"/etc/apt/{apt.conf.d,preferences.d}
	echo 'deb [trusted=yes] file:/debs ./' >"$root/etc/apt/sources.list"
	cp -R "build/cache/$(go env GOARCH)/debs" "$root"
	cd "$root/debs"
	for deb in *.deb; do
		dpkg-deb -f "$deb"
		printf 'Filename: ./%s\nSize: %s\nSHA256: %s\n\n' "$deb" "$(stat -c %s "$deb")" "$(sha256sum <"$deb" | cut -c-64)"
	done >Packages
	;;
golang)
	add bash env
	mkdir "$root/usr/local/go"
	cp -RL "$(go env GOROOT)"/{VERSION,bin,lib,pkg,src} "$root/usr/local/go"
	ln -s ../go/bin/go "$root/usr/local/bin/go"
	cache=$(go env GOMODCACHE)
	# The cache spells A as !a, and has only the modules that a build has needed.
	for module in $(awk '$2 !~ /go.mod$/ {print $1 "@" $2}' go.sum | sed 's/[[:upper:]]/!\L&/g'); do
		[ ! -d "$cache/$module" ] || cp -R --parents "$cache/$module" "$root"
	done
	find "$cache/cache/download" -type f \( -name '*.mod' -o -name '*.info' -o -name '*.ziphash' \) | xargs cp --parents -t "$root"
	printf 'GOMODCACHE=%s\nGOCACHE=/tmp/go\nGOPROXY=off\n' "$cache" >"$root/usr/local/go/go.env"
	;;
host)
	add bash make docker env
	[ -e "$root/bin/bash" ] || ln -s "$(type -P bash)" "$root/bin/bash"
	mkdir -p "$root"/{src,go/cache,go/pkg/mod,usr/local/go}
	tar -c --exclude=./build --exclude=./.git . | tar -x -C "$root/src"
	;;
esac
