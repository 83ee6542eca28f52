#!/usr/bin/env bash
# Prints what tests must leave as it is on a machine after make run: Docker with
# its plugin and container, the network, the firewall, and weft's files. It has
# no counters and no timers, so two outputs can be compared.
set -euo pipefail
section() { printf '\n== %s\n' "$1"; }

section "Docker and the plugin, with their processes"
pgrep --ns $$ --nslist net -xa 'dockerd|containerd|weft'
docker plugin ls --no-trunc --format '{{.ID}} {{.Name}} enabled={{.Enabled}}'
docker plugin inspect --format '{{json .Settings}}' weft:latest
section "containers, networks and images"
docker ps -aq | xargs docker inspect --format '{{.Name}} {{.State.Status}} since {{.State.StartedAt}}' | sort
docker network ls --no-trunc --format '{{.ID}} {{.Name}} {{.Driver}}' | sort
docker image ls --no-trunc --format '{{.ID}} {{.Repository}}' | sort
section "the published port"
curl --silent --show-error --max-time 60 --noproxy '*' "http://127.0.0.1:${PORT:-8080}/"

section "links, IPv4 addresses and routes"
ip -brief link
ip -4 -brief address
ip -4 route show table all
ip rule
ip netns list
section "forwarding"
sysctl net.ipv4.ip_forward net.ipv6.conf.all.forwarding
section "firewall"
# With handles, a rule differs from an equal one that repair has put back.
nft --stateless --handle list ruleset 2>/dev/null

section "files"
shopt -s nullglob
for file in /etc/resolv.conf /etc/hosts /etc/docker/*.json; do
	[ ! -e "$file" ] || sha256sum "$file"
done
printf '%s\n' /var/lib/weft* /run/docker/plugins/* /etc/systemd/system/{,nftables.service.d/}weft* /etc/dnsmasq.d/weft*
