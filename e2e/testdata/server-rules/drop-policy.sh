# shellcheck shell=sh
# An /etc/nftables.conf that drops by default, and knows Docker's bridges by their names.
nft -f - <<'END'
table inet filter {
	chain input {
		type filter hook input priority filter; policy drop;
		ct state established,related accept
		iifname "lo" accept
		meta l4proto { icmp, ipv6-icmp } accept
		tcp dport 22 accept
		iifname "docker0" accept
		iifname "br-*" accept
	}
	chain forward {
		type filter hook forward priority filter; policy drop;
		ct state established,related accept
		iifname "docker0" accept
		iifname "br-*" accept
		oifname "br-*" ct status dnat accept
	}
}
END
