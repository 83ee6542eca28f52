#!/usr/bin/env bash
# Reads a list of tests, such as that of hack/tier.sh, whose lines begin with TEST or TEST/SUBTEST.
#   hack/test-list.sh pattern LIST    prints the pattern for go test -run
#   hack/test-list.sh check LIST LOG  fails if the output of go test -v lacks a test of the list
set -euo pipefail
names=$(awk '/^Test/ {print $1}' "$2")
case $1 in
pattern)
	sed -e 's/[][().*+?{}|^$\\]/\\&/g' -e 's,/,$/^,g' -e 's/.*/^&$/' <<<"$names" | paste -sd'|'
	;;
check)
	while read -r name; do
		grep -qF -e"--- "{PASS,SKIP}": $name"{' ',/} "$3" || { echo "WRONG: $name is in $2 and did not run" >&2; exit 1; }
	done <<<"$names"
	;;
*)
	echo "usage: hack/test-list.sh pattern LIST | check LIST LOG" >&2
	exit 2
	;;
esac
