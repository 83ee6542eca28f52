# shellcheck shell=bash
# Functions for scripts that need Debian's programs on any Linux.

# is_debian succeeds on Debian and its derivatives. Fedora and Arch may have an
# apt too, but no packages for it.
is_debian() {
	[ -e /etc/debian_version ] && command -v apt-get >/dev/null && command -v dpkg-deb >/dev/null
}

# need_docker PROGRAM ends the script if Docker cannot replace a missing program.
need_docker() {
	docker version >/dev/null 2>&1 && return
	echo "without $1, the build needs Docker, which does not answer; install and start it, or repeat this with sudo" >&2
	exit 1
}

# in_debian FUNCTION [ARG...] runs a function in a container of Debian. Files pass
# through stdin and stdout: a mount would fail with SELinux or a remote engine.
in_debian() {
	docker run --rm -i --log-driver none debian:bookworm-slim bash -euo pipefail -c "$(declare -f "$1"); \"\$@\"" bash "$@"
}
