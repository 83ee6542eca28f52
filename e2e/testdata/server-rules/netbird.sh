# shellcheck shell=sh
# The kind of table that NetBird writes. It marks what a peer may send to this host, and forwards exactly that mark.
nft -f - <<'END'
add table ip netbird
delete table ip netbird
table ip netbird {
	set nb0000001 { type ipv4_addr; elements = { 100.90.0.7 }; }
	chain netbird-mangle-prerouting {
		type filter hook prerouting priority mangle; policy accept;
		iifname "wt0" ip saddr @nb0000001 tcp dport 8080 fib daddr type local meta mark set 0x0001bd20
	}
	chain netbird-acl-input-rules {
		ct state established,related accept
		ip saddr @nb0000001 tcp dport 8080 accept
	}
	chain netbird-acl-input-filter {
		type filter hook input priority filter; policy accept;
		iifname "wt0" jump netbird-acl-input-rules
		iifname "wt0" drop
	}
	chain netbird-rt-fwd {
		ct state established,related accept
	}
	chain netbird-acl-forward-filter {
		type filter hook forward priority filter; policy accept;
		meta mark 0x0001bd20 accept
		iifname "wt0" jump netbird-rt-fwd
		iifname "wt0" drop
	}
}
END
