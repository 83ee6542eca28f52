#!/usr/bin/env bash
# Runs one test, with all its cases, in each lane that has it. make test-one calls this.
#   TEST        TestName or TestName/subtest, as go test prints it
#   LANES       runs it only in these lanes. For a test of e2e/, that may also be e2e-20, e2e-26 or e2e-28.
#   CONCURRENT  the pattern of the tests that make race runs
set -euo pipefail
cd "$(dirname "$0")/.."
refuse() {
	echo "$1" >&2
	exit 2
}
[ -n "${TEST:-}" ] || refuse "TEST is missing; write TEST=TestName or TEST=TestName/subtest"
[[ $TEST =~ ^Test[A-Za-z0-9_]*(/[^[:space:]]+)?$ ]] || refuse "TEST=$TEST: not the name of a test; write TEST=TestName or TEST=TestName/subtest"
function=${TEST%%/*}
files=$(grep -rlE --include='*_test.go' --exclude-dir=build "^func $function\(\w+ \*testing\.T\)" .) ||
	refuse "TEST=$TEST: no such test; git grep 'func Test' lists them"
packages=$(xargs dirname <<<"$files" | sort -u)

# listed_part reads names of tests, and prints those that are a part of TEST, or TEST if it is a part of one.
listed_part() {
	awk 'BEGIN {test = ENVIRON["TEST"]}
		index($1 "/", test "/") == 1 {print $1}
		index(test, $1 "/") == 1 {print test}'
}

# part_in LANE prints what a lane that has a list of tests runs of TEST.
part_in() {
	case $1 in
	vm) awk '!/^#/ {print $2}' internal/testutil/netnstest/vm.txt | listed_part ;;
	old-kernel) awk '!/^#/ {print $2}' hack/old-kernel.txt | listed_part ;;
	older-engines) hack/tier.sh older-engines | listed_part ;;
	esac
}

# lane_of PACKAGE prints the lane that runs all tests of a package.
lane_of() {
	case $1 in
	./e2e) echo e2e-29 ;;
	./e2e/daemon) echo daemon ;;
	./e2e/boot) echo boot ;;
	*) echo unraced ;;
	esac
}

lanes_of_test() {
	local package lane whole
	whole=$(for package in $packages; do lane_of "$package"; done | sort -u)
	echo "$whole"
	if [[ $whole == *unraced* && $function =~ $CONCURRENT ]]; then
		echo race
	fi
	for lane in older-engines vm old-kernel; do
		[ -z "$(part_in $lane)" ] || echo $lane
	done
}

pattern() { hack/test-list.sh pattern - <<<"$1"; }

# go_test LANE NAMES [FLAG...] runs tests of a lane's packages on this machine's kernel.
go_test() {
	local package own=()
	for package in $packages; do
		[ "$(lane_of "$package")" != "$1" ] || own+=("$package")
	done
	"${GO:-go}" test -vet=off -tags=e2e,site,nosystemd,grpcnotrace -count=1 -parallel 5 -timeout 3h -v -run "$(pattern "$2")" "${@:3}" "${own[@]}"
}

run_in() {
	case $1 in
	unraced | daemon) go_test "$1" "$TEST" ;;
	race) CGO_ENABLED=1 go_test unraced "$TEST" -race ;;
	e2e-*) ENGINE=${1#e2e-} go_test e2e-29 "$TEST" ;;
	older-engines) ENGINE=20 go_test e2e-29 "$(part_in "$1")" ;;
	boot) hack/deps.sh nightly && go_test "$1" "$TEST" ;;
	vm | old-kernel) VM_RUN=$(pattern "$(part_in "$1")") make --no-print-directory --old-file=plugin "$1" ;;
	esac
}

own=$(lanes_of_test | paste -sd' ')
possible=$own
[[ $own != *e2e-29* ]] || possible+=' e2e-28 e2e-26 e2e-20'
for lane in ${LANES:-}; do
	[[ " $possible " == *" $lane "* ]] || refuse "LANES=$LANES: $TEST is not in the lane $lane; choose from $possible"
done

hack/deps.sh all
make --no-print-directory plugin
log=$(mktemp)
trap 'rm -f "$log"' EXIT
export WEFT_NIGHTLY=1

# reported VERDICT succeeds if the log has that verdict for TEST. A subtest named a/b has no line for a.
reported() { grep -qF -e "--- $1: $TEST (" -e "--- $1: $TEST/" "$log"; }

results=
for lane in ${LANES:-$own}; do
	printf '\n=== %s in the lane %s\n' "$TEST" "$lane"
	if ! run_in "$lane" 2>&1 | tee "$log"; then
		result=FAILED
	elif reported PASS; then
		result=passed
	elif reported SKIP; then
		result='skipped; the output above says why'
	else
		result='FAILED: no such subtest ran'
	fi
	results+="$lane: $result"$'\n'
done
printf '\n=== %s\n%s' "$TEST" "$results"
[[ $results == *passed* && $results != *FAILED* ]]
