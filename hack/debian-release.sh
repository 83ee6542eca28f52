# shellcheck shell=bash
# Functions for scripts that download packages of another Debian release.
#
#   WEFT_MIRROR  the URL of a mirror that has the release. By default it is the one that
#                apt uses, or else Debian's archive, where a release goes after its support.

debian_archive=http://archive.debian.org/debian

# apt_mirror prints the URL from which this machine gets Debian's own packages.
apt_mirror() {
	local codename
	codename=$(sed -n 's/^VERSION_CODENAME=//p' /etc/os-release)
	# shellcheck disable=SC2016 # apt expands the field
	local targets=(apt-get indextargets --format '$(REPO_URI)')
	{
		"${targets[@]}" 'Label: Debian'
		# A machine without lists of packages knows no labels.
		"${targets[@]}" --no-release-info "Release: $codename" 'Component: main'
	} | sed -n 1p
}

# use_debian_release SUITE DIR makes the script's later calls of apt see only that release.
# Its lists of packages go to DIR, an absolute path; the machine's stay as they are.
use_debian_release() {
	local suite=$1 dir=$2 mirror mirrors
	mirrors=${WEFT_MIRROR:-$(apt_mirror) $debian_archive}
	mkdir -p "$dir"/{state/lists,cache/archives}/partial
	touch "$dir/state/status"
	cat >"$dir/apt.conf" <<-END
		Dir::State "$dir/state";
		Dir::State::status "$dir/state/status";
		Dir::Cache "$dir/cache";
		Dir::Etc::SourceList "$dir/sources.list";
		Dir::Etc::SourceParts "-";
		APT::Sandbox::User "";
		Acquire::Check-Valid-Until "false";
		Acquire::Languages "none";
	END
	export APT_CONFIG=$dir/apt.conf
	for mirror in $mirrors; do
		echo "deb [signed-by=/usr/share/keyrings/debian-archive-keyring.gpg] $mirror $suite main" >"$dir/sources.list"
		if apt-get -qq update --error-on=any >&2; then
			return
		fi
	done
	echo "$0: cannot download from Debian $suite; set WEFT_MIRROR to a mirror that has it" >&2
	return 1
}
