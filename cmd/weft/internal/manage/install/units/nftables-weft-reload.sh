# Written by weft install, and removed by weft uninstall --all.
# Usage: sh weft-reload.sh UNIT...
# Runs the ExecReload of the first unit file that exists. If that flushes the ruleset, nft loads
# weft's present tables in the same transaction. If nft cannot do that, the command runs as it is.
# shellcheck shell=sh
set -eu

for unit; do
	[ ! -f "$unit" ] || break
done
own_command=$(sed -n 's/^ExecReload=//p' "$unit")

# Debian writes "nft -f FILE", and Fedora "nft 'flush ruleset; include "FILE";'".
nft=${own_command%% *}
case $own_command in
*"
"*) file= ;;
*/nft\ -f\ /*) file=${own_command#* -f } ;;
*/nft\ \'flush\ ruleset\;\ include\ \"/*\"\;\') file=$(echo "$own_command" | cut -d'"' -f2) ;;
*) file= ;;
esac

flushes() {
	echo "$own_command" | grep -q 'flush ruleset' || grep -q '^[[:space:]]*flush[[:space:]]*ruleset' "$file"
}

# Prints the commands that replace weft's tables with their present contents. The rules show whose a table is.
weft_tables() {
	"$nft" list tables | grep -E '^table (inet|bridge) weft(_[a-z0-9_]+)?$' | while read -r _ family name; do
		if "$nft" --terse list table "$family" "$name" | grep -q 'comment "weft '; then
			printf 'table %s %s\ndelete table %s %s\n' "$family" "$name" "$family" "$name"
			"$nft" list table "$family" "$name" || exit 1
		fi
	done
}

if [ -f "$file" ] && flushes && tables=$(weft_tables) && [ -n "$tables" ]; then
	if printf 'flush ruleset\ninclude "%s"\n%s\n' "$file" "$tables" | "$nft" -f - 2>/dev/null; then
		exit 0
	fi
	echo "nft cannot load $file together with weft's tables, so it loads that file alone" >&2
fi
exec /bin/sh -ec "$own_command"
