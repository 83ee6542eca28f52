# shellcheck shell=bash
# Functions for scripts that unpack programs of another Debian release than the machine's.

. "$(dirname "${BASH_SOURCE[0]}")/debian-release.sh"

# wrap TREE PROGRAM [NAME=VALUE...] writes bin/PROGRAM, which starts the program with the release's dynamic
# loader and libraries, and with these variables.
wrap() {
	local tree=$1 name=$2 loader libraries
	loader=$(find root -path '*-linux-gnu*/ld-linux*' -print -quit)
	libraries=$(find root/usr/lib -maxdepth 1 -name '*-linux-gnu*' -print -quit)
	{
		echo '#!/bin/sh'
		[ $# = 2 ] || printf 'export "%s"\n' "${@:3}"
		cat <<-END
			exec "$tree/$loader" --library-path "$tree/${loader%/*}:$tree/$libraries" "$tree/root/usr/sbin/$name" "\$@"
		END
	} >"bin/$name"
	chmod +x "bin/$name"
}

# unpack_once TREE SUITE FUNCTION PACKAGE... unpacks packages in TREE/root, unless TREE exists. FUNCTION fills bin/.
unpack_once() (
	tree=$1 suite=$2 fill_bin=$3
	shift 3
	# Two runs that want the same tree unpack it once.
	mkdir -p "${tree%/*}"
	exec 9>"$tree.lock"
	flock 9
	[ ! -d "$tree" ] || return 0
	echo "hack/${0##*/}: unpacking packages of Debian $suite in $tree" >&2
	# Under another name first: what was interrupted must not pass for finished.
	rm -rf "$tree.unfinished"
	mkdir -p "$tree.unfinished"/{apt,bin}
	cd "$tree.unfinished/apt"
	use_debian_release "$suite" "$PWD"
	apt-get -qq download "$@" >&2
	cd ..
	for deb in apt/*.deb; do
		dpkg-deb -x "$deb" root
	done
	rm -r apt
	"$fill_bin"
	mv "$tree.unfinished" "$tree"
)
