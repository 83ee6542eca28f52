# Written by weft install, and removed by weft uninstall --all.
# Usage: sh weft-reload.sh UNIT...
# Runs the ExecReload of the first unit file that exists, or else its ExecStart, and lets nft load
# weft's present tables in the same transaction. If nft cannot do that, the command runs as it is.
# shellcheck shell=sh
set -eu

for unit; do
	[ ! -f "$unit" ] || break
done
own_command=$(sed -n 's/^ExecReload=[-+!]*//p' "$unit")
[ -n "$own_command" ] || own_command=$(sed -n 's/^ExecStart=[-+!]*//p' "$unit")

# Debian writes "nft -f FILE", and Fedora "nft 'flush ruleset; include "FILE";'".
nft=${own_command%% *}
file=
first=
case $own_command in
*"
"*) ;;
*/nft\ -f\ /*) file=${own_command#* -f } ;;
*/nft\ \'flush\ ruleset\;\ include\ \"/*)
	file=$(echo "$own_command" | cut -d'"' -f2)
	first='flush ruleset'
	;;
esac

# Prints the commands that replace weft's tables with their present contents. The rules show whose a table is.
weft_tables() {
	"$nft" list tables | grep -E '^table (inet|bridge) weft(_[a-z0-9_]+)?$' | while read -r _ family name; do
		if "$nft" --terse list table "$family" "$name" | grep -q 'comment "weft '; then
			printf 'table %s %s\ndelete table %s %s\n' "$family" "$name" "$family" "$name"
			"$nft" list table "$family" "$name" || exit 1
		fi
	done
}

if [ -f "$file" ] && tables=$(weft_tables) && [ -n "$tables" ]; then
	if printf '%s\ninclude "%s"\n%s\n' "$first" "$file" "$tables" | "$nft" -f - 2>/dev/null; then
		exit 0
	fi
	echo "nft cannot load $file together with weft's tables, so it loads that file alone" >&2
fi
exec /bin/sh -ec "$own_command"
