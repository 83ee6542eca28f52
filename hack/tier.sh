#!/usr/bin/env bash
# Lists the tests that belong to a tier: hack/tier.sh everyday | essential | older-engines | soak
# They are in e2e/; essential ones may also be in e2e/daemon and cmd/weft.
# A test declares its tier in the last lines of its comment:
#   //tier:TIER REASON          the whole test
#   //tier:TIER/SUBTEST REASON  one subtest, as go test prints it
# The output has a line "TEST REASON" or "TEST/SUBTEST REASON" for each, which hack/test-list.sh reads.
set -euo pipefail
cd "$(dirname "$0")/.."

awk -v tier="${1:?usage: hack/tier.sh everyday | essential | older-engines | soak}" '
function fail(message) {
	print message >"/dev/stderr"
	failed = 1
}
/^[ \t]*\/\/ *tier:/ {
	place = FILENAME ":" FNR
	if ($0 !~ /^\/\/tier:(everyday|essential|older-engines|soak)(\/[^ ]+)? ./)
		fail(place ": write //tier:TIER REASON, where TIER is everyday, essential, older-engines or soak")
	directives[++count] = $0
	next
}
count {
	if ($0 !~ /^func Test/)
		fail(place ": move //tier: directly above a test function")
	test = substr($2, 1, index($2, "(") - 1)
	for (i = 1; i <= count; i++) {
		if (directives[i] ~ ("^//tier:" tier "[ /]")) {
			print test substr(directives[i], length("//tier:" tier) + 1)
			found = 1
		}
	}
	count = 0
}
END {
	if (!found)
		fail("no test has //tier:" tier)
	exit failed
}' {e2e,e2e/daemon,cmd/weft}/*_test.go
