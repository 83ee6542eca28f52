# shellcheck shell=bash
# A function for scripts that install a program from conda-forge.

# conda_program NAME VERSION prints the path of a program, and installs it first if it is missing. No service starts.
# If the variable with that name in capitals, and _ for -, is set, it prints that path instead.
conda_program() (
	name=$1 version=$2 variable=${1^^}
	variable=${variable//-/_}
	if [ -n "${!variable:-}" ]; then
		echo "${!variable}"
		exit
	fi
	cache=${WEFT_CACHE:-/var/cache/weft}
	prefix=$cache/$name-$version
	mkdir -p "$cache"

	exec 9>"$prefix.lock"
	flock 9
	if [ ! -e "$prefix/done" ]; then
		if ! command -v micromamba >/dev/null; then
			echo "hack/$name.sh: install micromamba, or set $variable to the path of ${name^} $version" >&2
			exit 1
		fi
		rm -rf "$prefix"
		micromamba create -qy -p "$prefix" --override-channels -c conda-forge --no-deps "$name=$version" >&2 9>&-
		touch "$prefix/done"
	fi
	echo "$prefix/bin/$name"
)
