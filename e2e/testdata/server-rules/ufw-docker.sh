# shellcheck shell=sh
# The kind of rules that ufw-docker installs, after `ufw-docker allow web 80`. $WEB is the address of that container.
private="10.0.0.0/8 172.16.0.0/12 192.168.0.0/16"
iptables -N ufw-user-forward
iptables -N ufw-docker-logging-deny
iptables -A ufw-user-forward -d "$WEB" -p tcp --dport 80 -j ACCEPT
iptables -A ufw-docker-logging-deny -j DROP
iptables -A DOCKER-USER -j ufw-user-forward
for subnet in $private; do
	iptables -A DOCKER-USER -s "$subnet" -j RETURN
done
iptables -A DOCKER-USER -p udp --sport 53 --dport 1024:65535 -j RETURN
for subnet in $private; do
	iptables -A DOCKER-USER -d "$subnet" -p tcp --syn -j ufw-docker-logging-deny
	iptables -A DOCKER-USER -d "$subnet" -p udp --dport 0:32767 -j ufw-docker-logging-deny
done
iptables -A DOCKER-USER -j RETURN
