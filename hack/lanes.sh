#!/usr/bin/env bash
# Runs lanes side by side, each a list of make targets in a row: hack/lanes.sh
# 'unit lint' 'e2e-20 e2e-29'. What a target prints comes when it has ended. All
# run to their end, then a table says how long each took and what failed, and what
# failed says it again. The caller has made the plugin: a lane that made it again
# would delete it while another reads it.
set -uo pipefail
cd "$(dirname "$0")/.."
[[ $* = *[^\ ]* ]] || exit 0 # all lanes are empty
logs=$(mktemp -d)
export WEFT_SKIP_LIST=$logs/.skipped # netnstest.Lacks writes it
export WEFT_LEFT_OUT=$logs/.left-out # tiertest.OnlyNightly writes it
lanes=()
finish() {
	[ ${#lanes[@]} -eq 0 ] || kill "${lanes[@]}" 2>/dev/null
	wait
	weigh "$usual"
	rm -rf "$logs"
}
# weigh N gives this session a nice value. The kernel shares the processors among
# sessions, of which engines start one for each container: tests without an engine
# would get next to nothing beside them.
weigh() { [ -z "$1" ] || echo "$1" 2>/dev/null >/proc/self/autogroup || true; }
usual=$(awk '{print $3}' /proc/self/autogroup 2>/dev/null || true)
[ -z "$usual" ] || weigh -5
trap finish EXIT
trap 'exit 130' INT
trap 'exit 143' TERM

# lane TARGET... runs them one after the other; a failure does not keep the
# rest from being tried.
lane() {
	local target begun code make='' failed=0
	trap '[ -z "$make" ] || kill "$make" 2>/dev/null; exit 143' TERM
	for target; do
		begun=$SECONDS code=0
		make --no-print-directory --old-file=plugin "$target" >"$logs/$target" 2>&1 &
		make=$!
		wait $make || code=$?
		make=
		[ $code = 0 ] || failed=1
		printf '%s\t%d s\t%s\n' "$target" $((SECONDS - begun)) "$([ $code = 0 ] && echo passed || echo FAILED)" >>"$logs/.table"
		# One output at a time.
		(flock 9 && printf '\n=== make %s, exit status %d\n' "$target" $code && cat "$logs/$target") 9>"$logs/.lock"
	done
	return $failed
}

begun=$SECONDS
for l; do
	# shellcheck disable=SC2086 # a lane is a list
	lane $l &
	lanes+=($!)
done
failed=0
for l in "${lanes[@]}"; do
	wait "$l" || failed=1
done
lanes=()
if [ -s "$WEFT_SKIP_LIST" ]; then
	printf '\n=== this kernel cannot run these tests; make vm WEFT_NIGHTLY=1 and make vm-test do\n'
	sort -u "$WEFT_SKIP_LIST"
fi
if [ -s "$WEFT_LEFT_OUT" ]; then
	printf '\n=== left to make nightly, besides what the summaries above list\n'
	sort -u "$WEFT_LEFT_OUT"
fi
printf '\n=== all lanes, %d s\n' $((SECONDS - begun))
expand -t 24 "$logs/.table"
# said TARGET prints a target's errors again, where nobody has to look for them: what the tests that failed said
# themselves, and all else that looks like an error.
said() {
	printf '\n=== make %s said\n' "$1"
	awk '
		/^=== [A-Z]+ +Test/ { test = $3; more = 0; next }
		/^ *--- FAIL: / { printf "%s", lines[$3]; delete lines[$3]; print; more = 0; next }
		/^ +[a-z0-9_]+\.go:[0-9]+: / { more = 3 }
		more > 0 { more--; if (test) lines[test] = lines[test] $0 "\n"; else print; next } # without -v, they follow the name
		/^panic: |^(FAIL|WRONG|make)|DATA RACE|: \(.*\)$/ || /^[^ ]+\.go:[0-9]+:[0-9]+: / { print }
	' "$logs/$1" | cut -c 1-400 | tail -n 60
}
while IFS=$'\t' read -r target _ result; do
	[ "$result" = passed ] || said "$target"
done <"$logs/.table"
exit $failed
