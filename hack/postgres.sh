#!/usr/bin/env bash
# Prints the path of an archive for `docker import` with Debian's PostgreSQL and
# busybox, and makes it first where it is missing. The packages are unpacked, not
# installed, so no server starts on this machine.
#
#   WEFT_CACHE  where the archive is kept, /var/cache/weft
set -euo pipefail
cache=${WEFT_CACHE:-/var/cache/weft}
archive=$cache/postgres.tar
mkdir -p "$cache"

# download fetches the server, the client, and the libraries that this machine lacks.
download() {
	local server
	server=$(apt-cache depends postgresql | awk '$1 == "Depends:" && $2 ~ /^postgresql-[0-9]+$/ {print $2}')
	apt-get install -qq -y --reinstall --download-only --no-install-recommends -o Debug::NoLocking=1 -o APT::Sandbox::User=root \
		-o Dir::Cache::archives="$tmp/debs" "$server" "postgresql-client-${server#postgresql-}"
}

# add_libraries PROGRAM... copies the libraries of programs into the image.
add_libraries() {
	local library
	LD_LIBRARY_PATH=$(echo "$tmp"/files/usr/lib/*-linux-gnu) ldd "$@" | grep -oP '/\S+(?= \(0x)' | sort -u | while read -r library; do
		install -D "$library" "$tmp/image${library#"$tmp/files"}"
	done
}

make_image() (
	cd "$tmp/files"
	programs=(usr/lib/postgresql/*/bin/{postgres,initdb,psql,pg_isready})
	mkdir -p ../image/{bin,etc}
	mkdir -m 1777 ../image/tmp
	cp -a --parents "${programs[@]}" usr/lib/postgresql/*/lib/{plpgsql,dict_snowball}.so usr/share/postgresql ../image
	add_libraries "${programs[@]}"
	cd ../image
	ln -s "${programs[@]/#//}" bin
	cp "$(command -v busybox)" bin/sh
	echo 'postgres:x:999:999::/tmp:/bin/sh' >etc/passwd
)

exec 9>"$archive.lock"
flock 9
if [ ! -e "$archive" ]; then
	echo "hack/postgres.sh: making $archive"
	umask 022
	tmp=$(mktemp -d "$archive.XXXXXX")
	trap 'rm -rf "$tmp"' EXIT
	mkdir -p "$tmp/debs/partial"
	download || { apt-get update -q && download; } # the list of packages may be old
	for deb in "$tmp"/debs/*.deb; do
		dpkg-deb -x "$deb" "$tmp/files"
	done
	make_image
	tar -cf "$tmp/image.tar" -C "$tmp/image" .
	mv "$tmp/image.tar" "$archive"
fi >&2 9>&-
echo "$archive"
