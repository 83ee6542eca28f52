#!/usr/bin/env bash
# Reads hack/shares.txt, which divides the tests that take turns before a landing.
#   hack/share.sh number      prints the number of this run's share
#   hack/share.sh lanes       prints its lanes
#   hack/share.sh tests       prints its tests of e2e/
#   hack/share.sh elsewhere   prints the subtests of these tests that other shares run
#   hack/share.sh summary     prints the length and the lanes of every share
#
#   SHARE  the number of a share. By default, each commit has the share after that of the commit before it.
set -euo pipefail
cd "$(dirname "$0")/.."
entries=$(awk 'NF && !/^#/' hack/shares.txt)
count=$(awk '$1 > last {last = $1} END {print last}' <<<"$entries")

# number prints SHARE, or else the share of the commit.
number() {
	if [ -n "${SHARE:-}" ]; then
		seq "$count" | grep -xF -e "$SHARE" && return
		echo "SHARE=$SHARE: no such share; write a number from 1 to $count" >&2
		return 2
	fi
	if [ ! -e .git ] || [ "$(git rev-parse --is-shallow-repository)" != false ]; then
		echo "this copy lacks the history that chooses a share; use a whole clone (git fetch --unshallow completes one)" >&2
		return 2
	fi
	echo $(($(git rev-list --count HEAD) % count + 1))
}

# of_share PROGRAM runs an awk program on the entries, with this run's number in the variable share.
of_share() {
	local share
	share=$(number)
	awk -v share="$share" "$1" <<<"$entries"
}

case ${1:-} in
number)
	number
	;;
lanes)
	of_share '$1 == share {print $3 ~ /^Test/ ? "e2e-share" : $3}' | sort -u | paste -sd' '
	;;
tests)
	of_share '$1 == share && $3 ~ /^Test/ {print $3}'
	;;
elsewhere)
	of_share '
		$1 == share {own[$3]}
		$1 != share {others[$3]}
		END {for (other in others) for (test in own) if (index(other, test "/") == 1) print other}' | sort -u
	;;
summary)
	awk -v count="$count" '
		{seconds[$1] += $2}
		$3 ~ /^Test/ {tests[$1]++}
		$3 !~ /^Test/ {lanes[$1] = lanes[$1] "  " $3}
		END {
			print "SHARE  SECONDS  TESTS  OTHER LANES"
			for (share = 1; share <= count; share++) printf "%5d  %7d  %5d%s\n", share, seconds[share], tests[share], lanes[share]
		}' <<<"$entries"
	;;
*)
	echo "usage: hack/share.sh number | lanes | tests | elsewhere | summary" >&2
	exit 2
	;;
esac
