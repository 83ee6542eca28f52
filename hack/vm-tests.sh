#!/usr/bin/env bash
# Runs in the machine of hack/vm.sh the tests that make vm compiled into
# build/vm: those of internal/testutil/netnstest/vm.txt. Lists what ran. A test of the
# list that did not run is a failure here, and so is one that is skipped: the
# kernel has all that it needs. With the argument "packages", it only lists the
# packages that have to be compiled.
#   VM_LIST       another list, NAME.txt, whose tests are in build/NAME
#   VM_RUN        pattern of the tests, instead of the list
#   VM_BENCH      pattern of benchmarks, instead of tests
#   WEFT_NIGHTLY  1 runs also what the list names as nightly
set -euo pipefail
cd "$(dirname "$0")/.."
list=${VM_LIST:-internal/testutil/netnstest/vm.txt}
binaries=build/$(basename "$list" .txt)

# packages lists those with something to run. A pattern may match in any of them.
packages() {
	awk -v all="${VM_RUN:-}${VM_BENCH:-}${WEFT_NIGHTLY:-}" '!/^#/ && ($3 == "" || all != "") {print $1}' "$list" | sort -u
}
if [ "${1:-}" = packages ]; then
	packages
	exit
fi

top=$PWD
logs=$(mktemp -d)
trap 'rm -rf "$logs"' EXIT
export WEFT_TEST_ALL=1 REQUIRE_NETNS=1 REQUIRE_KERNEL=1 E2E_PROBE=$top/$binaries/probe
export E2E_SLOW=10 # emulated, and beside the other tests
limit=40m
[ "${WEFT_NIGHTLY:-}" != 1 ] || limit=110m
wrong=()
[ -z "${VM_BENCH:-}" ] || VM_RUN='^$'

hack/vm-modules.sh

# listed PACKAGE lists its tests of the list.
listed() {
	awk -v package="$1" -v nightly="${WEFT_NIGHTLY:-}" '$1 == package && ($3 == "" || nightly == 1) {print $2}' "$list"
}

# run PACKAGE runs the package's tests where go test would run them.
run() {
	local name=${1##*/} ran tests want start=$SECONDS
	tests=$(listed "$1")
	want=${VM_RUN:-$(hack/test-list.sh pattern - <<<"$tests")}
	echo "=== $1, -run '$want', $(uname -r)"
	(cd "$1" && "$top/$binaries/$name.test" -test.v -test.timeout $limit -test.run "$want" -test.bench "${VM_BENCH:-}" -test.benchtime 1x) 2>&1 | tee "$logs/$name" || wrong+=("$1 failed")
	ran=$(grep -E '^ *--- (PASS|FAIL|SKIP)' "$logs/$name" | tee -a "$logs/ran" || true)
	echo "--- $1 took $((SECONDS - start)) s" | tee -a "$logs/ran"
	if grep -q -e '--- SKIP' <<<"$ran"; then
		wrong+=("$1 skipped tests")
	fi
	[ -z "${VM_RUN:-}" ] || return 0
	for t in $tests; do
		# A subtest named a/b has no line for a.
		grep -qF -e "--- PASS: $t (" -e "--- FAIL: $t (" -e "--- PASS: $t/" -e "--- FAIL: $t/" <<<"$ran" ||
			wrong+=("$1: $t is in the list and did not run")
	done
}

for package in $(packages); do
	run "$package"
done

printf '\n=== ran in the virtual machine\n'
cat "$logs/ran"
[ "${WEFT_NIGHTLY:-}" = 1 ] || awk '$3 == "nightly" {print "left to make nightly: " $1 " " $2}' "$list"
for w in "${wrong[@]}"; do echo "WRONG: $w"; done
[ ${#wrong[@]} -eq 0 ]
