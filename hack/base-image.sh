#!/usr/bin/env bash
# Prints the name of a tar file that stands in for the official image
# debian:bookworm-slim, and makes it first where it is missing. Test hosts reach
# no registry and no mirror. So this is a minimal Debian 12 whose only source of
# packages is a folder in it, with what the Dockerfiles and hack/plugin.sh fetch.
#
#   WEFT_CACHE  where the file is kept, /var/cache/weft
set -euo pipefail
cache=${WEFT_CACHE:-/var/cache/weft}
image=$cache/bookworm-$(sha256sum <"$0" | cut -c-12).tar # another script makes another image
mkdir -p "$cache"
# Two runs that want the file make it once.
exec 9>"$cache/bookworm.lock"
flock 9
if [ ! -e "$image" ]; then
	echo "hack/base-image.sh: making $image" >&2
	rm -rf "$cache"/bookworm.*.unfinished
	new=$(mktemp -d "$cache/bookworm.XXXXXX.unfinished")
	trap 'rm -rf --one-file-system "$new"' EXIT
	debootstrap --variant=minbase bookworm "$new/root" >"$new/log" 2>&1 9>&- ||
		{ tail -n 30 "$new/log" >&2; exit 1; }
	chroot "$new/root" bash -euo pipefail >&2 9>&- <<-'END'
		apt-get -qq clean
		apt-get -qq -o Acquire::Languages=none update
		apt-get -qq install --download-only --no-install-recommends --reinstall base-files bird2 ca-certificates iptables libc6
		mkdir /srv/debs
		cd /srv/debs
		for deb in /var/cache/apt/archives/*.deb; do
			name=$(dpkg-deb -f "$deb" Package).deb
			mv "$deb" "$name"
			dpkg-deb -f "$name"
			printf 'Filename: ./%s\nSize: %s\nSHA256: %s\n\n' "$name" "$(stat -c %s "$name")" "$(sha256sum <"$name" | cut -c-64)"
		done >Packages
		echo 'deb [trusted=yes] file:/srv/debs ./' >/etc/apt/sources.list
		rm -rf /var/lib/apt/lists/* /var/cache/apt/*.bin /usr/share/{doc,info,locale}/*
		# As in the official image, a package starts no service.
		printf '#!/bin/sh\nexit 101\n' >/usr/sbin/policy-rc.d
		chmod +x /usr/sbin/policy-rc.d
	END
	tar -C "$new/root" --numeric-owner -cf "$new/tar" .
	mv "$new/tar" "$image"
fi
echo "$image"
