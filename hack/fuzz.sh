#!/usr/bin/env bash
# Runs every fuzz target of the module for the given time each, two at once. One
# binary a package, instrumented as `go test -fuzz` does it, which would build it
# for each target again; what it finds interesting is kept where that keeps it.
set -euo pipefail
cd "$(dirname "$0")/.."

# fuzz DIRECTORY BINARY CACHE TARGET TIME
fuzz() {
	# Minimising an input whose coverage varies with the scheduler never ends.
	(cd "$1" && "$2" -test.run '^$' -test.fuzz "^$4\$" -test.fuzztime "$5" -test.fuzzminimizetime 10x \
		-test.parallel $((($(nproc) + 1) / 2)) -test.fuzzcachedir "$3") >"$2.$4" 2>&1
}

# only_out_of_time OUTPUT succeeds if the fuzzer failed only because its time was up.
# It then compares the errors of two contexts, of which one is cancelled a moment later,
# and on a busy machine they differ. A real failure names an input.
only_out_of_time() {
	grep -qx ' *context deadline exceeded' "$1" && ! grep -q 'Failing input' "$1"
}

# target runs fuzz and says how it went.
target() {
	local name="$1 $4" out=$2.$4
	if ! fuzz "$@" && ! only_out_of_time "$out"; then
		echo "$name: FAIL" && cat "$out"
		return 1
	fi
	echo "$name: $(grep '^fuzz: elapsed' "$out" | tail -n 1)"
}

# build WORK CACHE PACKAGE DIRECTORY compiles a package and lists the arguments of its targets.
build() {
	local binary=$1/${3//\//-} names name
	go test -c -vet=off -ldflags '-s -w' -fuzz . -o "$binary" "$3" >&2
	names=$("$binary" -test.list '^Fuzz')
	for name in $names; do
		echo "${4#"$PWD/"} $binary $2/$3 $name"
	done
}

case ${1:-} in
target | build)
	"$@"
	exit
	;;
esac
time=${1:-30s}
work=$(mktemp -d)
trap 'rm -rf "$work"' EXIT
cache=$(go env GOCACHE)/fuzz
go list -f '{{.ImportPath}} {{.Dir}}' ./... | while read -r pkg dir; do
	! grep -qs '^func Fuzz' "$dir"/*_test.go || echo "$pkg $dir"
done | xargs -L 1 -P 2 "$PWD/hack/fuzz.sh" build "$work" "$cache" | sed "s/\$/ $time/" >"$work/targets"
[ -s "$work/targets" ]
xargs -a "$work/targets" -L 1 -P 2 "$PWD/hack/fuzz.sh" target
