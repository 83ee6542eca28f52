#!/usr/bin/env bash
# Prints the versions and licenses of all that a program links or embeds, for the
# GOARCH and GOFLAGS of its build: hack/go-notices.sh PACKAGE, in the module's
# directory. It fails if a module has no license.
set -euo pipefail
shopt -s extglob nullglob nocaseglob nocasematch
export LC_ALL=C
[ $# = 1 ] || { echo "usage: hack/go-notices.sh PACKAGE" >&2; exit 2; }
go=${GO:-go}

# print_notices NAME DIR prints the legal files of a directory.
print_notices() {
	local file
	for file in "$2"/@(?(UN)LICEN[CS]E|COPYING|COPYRIGHT|NOTICE|PATENTS)*; do
		[[ -f $file && $file != *.go ]] || continue
		printf '\n--- %s\n\n%s\n' "$1/${file##*/}" "$(<"$file")"
	done
}

# has_license DIR succeeds if the directory has a license, and not only a NOTICE.
has_license() {
	local file
	for file in "$1"/@(?(UN)LICEN[CS]E|COPYING)*; do
		[[ -f $file && -s $file && $file != *.go ]] && return
	done
	return 1
}

# print_module TITLE NAME DIR begins the section of a module.
print_module() {
	has_license "$3" || { echo "$1: no license in $3; use a module that has one" >&2; exit 1; }
	printf '\n=== %s\n' "$1"
	print_notices "$2" "$3"
}

print_standard_library() {
	local dir
	dir=$($go env GOROOT)
	# Distributions move Go's license elsewhere. The Go project's modules have the same text.
	has_license "$dir" || dir=$($go list -f '{{.Dir}}/..' golang.org/x/sys/unix)
	print_module "Go's standard library $($go env GOVERSION)" std "$dir"
}

# print_cytoscape DIR prints the license of the web page's graph library, and the
# comments that the library keeps for the code of others.
print_cytoscape() {
	local version
	version=$(grep -oE '\.version="[0-9.]+"' "$1/cytoscape.mjs" | cut -d '"' -f 2) ||
		{ echo "$1/cytoscape.mjs: no version found; adapt hack/go-notices.sh" >&2; exit 1; }
	printf '\n=== Cytoscape.js %s\n\nSource: https://www.npmjs.com/package/cytoscape/v/%s\n\n' "$version" "$version"
	cat "$1/cytoscape.LICENSE.txt"
	printf '\n\n'
	awk '/^\/\*!/, /\*\// { sub(/\*\/.*/, "*/"); print }' "$1/cytoscape.mjs"
}

# A license covers the directories below it. So this lists the directory of each linked
# package, and its parents within the module, as RANK|MODULE VERSION|IMPORT PATH|DIR.
format='{{with .Module}}{{if .Main}}1{{else}}3{{end}}|{{.}}|{{.Path}}|{{else}}2|std|std|std/{{end}}{{.ImportPath}}|{{.Dir}}'
directories=$($go list -deps -f "$format" "$1" | awk -F '|' -v OFS='|' '{
	print $1, $2, $4, $5
	while ($4 != $3 && sub("/[^/]*$", "", $4)) {
		sub("/[^/]*$", "", $5)
		print $1, $2, $4, $5
	}
}' | sort -u -t '|' -k 1,2 -k 3,3)

cat <<END
Notices for ${1##*/}

Each line that begins with three equals signs names a component. The source of Go is at
https://go.dev/dl/, and "go mod download MODULE@VERSION" fetches that of a module.
END
while IFS='|' read -r _ module path dir; do
	case $path in
	std) print_standard_library ;;
	"${module%% *}") print_module "$module" "$path" "$dir" ;;
	*) print_notices "$path" "$dir" ;;
	esac
	[ ! -e "$dir/files/cytoscape.mjs" ] || cytoscape=$dir/files
done <<<"$directories"
[ -z "${cytoscape:-}" ] || print_cytoscape "$cytoscape"
