# Written by weft install, and removed by weft uninstall --all.
# Usage: sh weft.sh DIRECTORY PATH...
# Copies each file or directory that mentions weft to DIRECTORY/PATH, without weft's rules.
# shellcheck shell=sh
set -eu
umask 077

# An empty line replaces each of weft's, so that nft's errors have the right line numbers.
# shellcheck disable=SC2016 # The dollar signs are awk's.
without_weft='
function release(keep, i) {
	for (i = 1; i <= held; i++)
		print (keep ? lines[i] : "")
	held = 0
}

# Braces in strings and comments do not count.
{
	code = $0
	gsub(/"[^"]*"|#.*/, "", code)
	braces = code
	outer = depth
	depth += gsub(/[{]/, "", braces) - gsub(/[}]/, "", braces)
}

outer == 0 {
	table = code
}

outer == 1 {
	chain = code
}

# Hold a table with a name like those of weft. If the name has an instance, only the rules show whose it is.
outer == 0 && code ~ /^[ \t]*table (inet|bridge|netdev) weft(_[a-z0-9_]+)?([.]records)? [{][ \t\r]*$/ {
	holding = 1
	ours = $3 == "weft" || $3 ~ /[.]records$/
}

holding {
	lines[++held] = $0
	if (/comment "weft /)
		ours = 1
	# If the table ends or another begins on a line with more text, all of it stays.
	if (depth <= 0 || (outer > 0 && code ~ /(^|[ \t;])table[ \t]/)) {
		release(!ours || code !~ /^[ \t]*[}][ \t\r]*$/)
		holding = 0
	}
	next
}

outer == 2 && depth == 2 && table ~ /table ip6? filter / && chain ~ /chain FORWARD / {
	if (/accept comment "weft(_[a-z0-9_]+)?"/ || /^[ \t]*mark and 0x10000000 == .*accept/)
		$0 = ""
}

{
	print
}

END {
	release(1)
}
'

copies=$1
shift
rm -rf "$copies"
for path; do
	grep -Rqs weft "$path" || continue
	mkdir -p "$copies${path%/*}"
	cp -aL "$path" "$copies/new"
	grep -RIl weft "$copies/new" | while IFS= read -r file; do
		awk "$without_weft" "$file" >"$copies/text"
		cat "$copies/text" >"$file" # The copy keeps its mode and its SELinux label.
	done
	mv "$copies/new" "$copies$path" # Only a complete copy takes the place of the original.
done
