# shellcheck shell=sh
# A firewall script that starts from nothing, and so removes Docker's rules. Only the web server is meant to be public.
iptables -F
iptables -t nat -F
iptables -X
iptables -t nat -X
iptables -P FORWARD ACCEPT
iptables -A INPUT -i lo -j ACCEPT
iptables -A INPUT -m conntrack --ctstate ESTABLISHED,RELATED -j ACCEPT
iptables -A INPUT -p tcp -m multiport --dports 22,8080 -j ACCEPT
iptables -P INPUT DROP
iptables -t nat -A POSTROUTING -o lan0 -j MASQUERADE
