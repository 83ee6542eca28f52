# shellcheck shell=sh
# The kind of rules that ConfigServer Firewall writes with DOCKER=1. The variables have the names of its settings.
for table in filter nat mangle raw; do
	iptables -t $table -F
	iptables -t $table -X
done
for chain in ALLOWIN DENYIN LOCALINPUT LOGDROPIN INVALID DOCKER; do
	iptables -N $chain
done
iptables -A LOCALINPUT ! -i lo -j ALLOWIN
iptables -A LOCALINPUT ! -i lo -j DENYIN
iptables -A DENYIN -s 192.0.2.66 ! -i lo -j DROP
iptables -A INVALID -m conntrack --ctstate INVALID -j DROP
iptables -A INVALID -p tcp --tcp-flags SYN,FIN SYN,FIN -j DROP
iptables -A INVALID -p tcp ! --syn -m conntrack --ctstate NEW -j DROP
iptables -A LOGDROPIN -j DROP

iptables -A INPUT ! -i lo -j LOCALINPUT
iptables -A INPUT -i lo -j ACCEPT
iptables -A INPUT ! -i lo -p tcp -j INVALID
iptables -A INPUT ! -i lo -m conntrack --ctstate RELATED,ESTABLISHED -j ACCEPT
for port in $TCP_IN; do
	iptables -A INPUT ! -i lo -p tcp -m conntrack --ctstate NEW --dport "$port" -j ACCEPT
done
iptables -A INPUT ! -i lo -j LOGDROPIN

iptables -A OUTPUT -o lo -j ACCEPT
iptables -A OUTPUT ! -o lo -m conntrack --ctstate RELATED,ESTABLISHED -j ACCEPT
iptables -A OUTPUT ! -o lo -p tcp -m conntrack --ctstate NEW -m multiport --dports 22,53,80,443 -j ACCEPT

iptables -A FORWARD -o "$DOCKER_DEVICE" -m conntrack --ctstate RELATED,ESTABLISHED -j ACCEPT
iptables -A FORWARD -i "$DOCKER_DEVICE" ! -o "$DOCKER_DEVICE" -j ACCEPT
iptables -A FORWARD -i "$DOCKER_DEVICE" -o "$DOCKER_DEVICE" -j ACCEPT
iptables -t nat -A POSTROUTING -s "$DOCKER_NETWORK4" ! -o "$DOCKER_DEVICE" -j MASQUERADE

for chain in INPUT OUTPUT FORWARD; do
	iptables -P $chain DROP
done
