# shellcheck shell=sh
# The commands of a set call these functions. script.go sets the variables.

# nft_rule TYPE HOOK PRIORITY RULE inserts a rule into a chain of the table inet admin.
nft_rule() {
	nft "table inet admin {
		set clients-$IP { type $ADDRESS_TYPE; elements = { $CLIENT }; }
		chain $1-$2$3 { type $1 hook $2 priority $3; }
	}
	insert rule inet admin $1-$2$3 $4"
}

# nft_drop_policy HOOK lets the chain with the priority 0 drop all that is not a reply, ICMP, or from loopback. Like
# iptables, it filters one IP family.
nft_drop_policy() {
	for rule in "ct state established,related" "meta l4proto $ICMP" "iifname lo" "meta nfproto != ${ADDRESS_TYPE%_addr}"; do
		nft_rule filter "$1" 0 "$rule accept"
	done
	nft "chain inet admin filter-${1}0 { policy drop; }"
}

# drop_policy CHAIN does the same for a built-in chain of iptables.
drop_policy() {
	$IPTABLES -A "$1" -m conntrack --ctstate ESTABLISHED,RELATED -j ACCEPT
	$IPTABLES -A "$1" -p "$ICMP" -j ACCEPT
	$IPTABLES -A "$1" -i lo -j ACCEPT
	$IPTABLES -P "$1" DROP
}

# delete_dockers_chains TABLE deletes the chains that Docker has made, which must be empty.
delete_dockers_chains() {
	for chain in $($IPTABLES -t "$1" -S | sed -n 's/^-N DOCKER/DOCKER/p'); do
		$IPTABLES -t "$1" -X "$chain"
	done
}

# find_rules TABLE CHAIN PATTERN prints the number and the words of each rule that matches, the last one first.
find_rules() {
	$IPTABLES -t "$1" -S "$2" | grep -e '^-A' | grep -n -e "$3" | sed 's/:-A [^ ]*//' | sort -rn | grep . ||
		{ echo "no rule of $2 matches $3" >&2 && exit 1; }
}

# delete_rules TABLE CHAIN PATTERN
delete_rules() {
	found=$(find_rules "$1" "$2" "$3")
	echo "$found" | while read -r number rule; do
		$IPTABLES -t "$1" -D "$2" "$number"
	done
}

# narrow_rules TABLE CHAIN PATTERN MATCH adds a match to rules.
narrow_rules() {
	found=$(find_rules "$1" "$2" "$3")
	echo "$found" | while read -r number rule; do
		eval "$IPTABLES -t $1 -R $2 $number $4 $rule"
	done
}

# copy_rules TABLE CHAIN PATTERN PLACE adds copies of rules. PLACE is -I or -A, a chain, and any further matches.
copy_rules() {
	found=$(find_rules "$1" "$2" "$3")
	echo "$found" | while read -r number rule; do
		eval "$IPTABLES -t $1 $4 $rule"
	done
}

# filter_bridges 1 sends the packets between the containers of a network through the firewall, as loading br_netfilter
# does. 0 ends that.
filter_bridges() {
	sysctl -qw net.bridge.bridge-nf-call-iptables="$1" net.bridge.bridge-nf-call-ip6tables="$1"
}

# add_tunnel creates the interface of a VPN, whose other end never answers.
add_tunnel() {
	ip tuntap add wg0 mode tun
	$IPROUTE address add "$IN_TUNNEL" dev wg0
	ip link set wg0 up
}

# reset_nftables deletes the table of the sets, and those that weft's remedies create.
reset_nftables() {
	for table in "inet admin" "ip local_nat" "ip6 local_nat"; do
		echo "add table $table; delete table $table"
	done | nft -f -
}

# reset_routing deletes the tunnel, the table 100, and the routing rules with the priorities 100 and 101.
reset_routing() {
	for priority in 100 101; do
		[ -z "$($IPROUTE rule list priority $priority)" ] || $IPROUTE rule del priority $priority
	done
	$IPROUTE route flush table 100 2>/dev/null || true # The table may never have existed.
	ip link del wg0 2>/dev/null || true
}
