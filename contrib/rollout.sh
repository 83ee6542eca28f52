#!/usr/bin/env bash
# Installs weft on hosts or upgrades it, one after the other:
#   contrib/rollout.sh REGISTRY/weft:1.5.0 [KEY=VALUE...] [HOST...]
# A host that has this version and these settings is left alone, so the script
# may be repeated. It stops at the first host where something fails, after it has
# returned that host to its earlier version and settings. It reaches HOST as
# docker -H ssh://HOST does; a HOST with "://" is for docker -H as it is. Without
# HOST, it goes to all nodes of this swarm, by their host names.
set -euo pipefail
image=${1:?"usage: $0 REGISTRY/weft:VERSION [KEY=VALUE...] [HOST...]"}
shift
hosts=() settings=()
for a; do
	case $a in *=*) settings+=("$a") ;; *) hosts+=("$a") ;; esac
done
if [ ${#hosts[@]} = 0 ]; then
	nodes=$(docker node ls --format '{{.Hostname}}')
	mapfile -t hosts <<<"$nodes"
	for h in "${hosts[@]}"; do # a node chooses its name: it must not become another URL, or an option
		[[ $h =~ ^[A-Za-z0-9][A-Za-z0-9._-]*$ ]] || { echo "node ${h@Q}: not a host name; name the hosts" >&2; exit 1; }
	done
fi

on() { docker -H "$url" "$@"; }
say() { echo "$host: $*"; }
stop() { say "$*; stopped here" >&2; exit 1; }
# upgrade IMAGE keeps the engine.source that change has found: Docker resets it.
upgrade() {
	on plugin upgrade --skip-remote-check --grant-all-permissions weft "$1" >/dev/null || return
	[ "${socket:-/dev/null}" = /dev/null ] || on plugin set weft "engine.source=$socket"
}

# change HOST brings one host to the wanted version and settings.
change() {
	local host=$1 url=$1 want=$image arch is env socket enabled s new=() old=()
	[[ $url == *://* ]] || url=ssh://$host
	arch=$(on version -f '{{.Server.Arch}}') || stop "its engine does not answer"
	[ "$arch" = amd64 ] || want+=-$arch
	if ! is=$(on plugin inspect -f '{{.PluginReference}}' weft 2>/dev/null); then
		on plugin install --alias weft --grant-all-permissions "$want" "${settings[@]}" >/dev/null || stop "not installed"
		check || stop "weft does not work"
		say "installed $want"
		return
	fi
	enabled=$(on plugin inspect -f '{{.Enabled}}' weft)
	env=$(on plugin inspect -f '{{range .Settings.Env}}{{println .}}{{end}}' weft)
	socket=$(on plugin inspect -f '{{range .Config.Mounts}}{{if eq .Name "engine"}}{{.Source}}{{end}}{{end}}' weft)
	for s in "${settings[@]}"; do
		grep -Fxq -e "$s" <<<"$env" && continue
		new+=("$s")
		s=$(grep -e "^${s%%=*}=" <<<"$env") && old+=("$s")
	done
	if [ "${is#docker.io/}" = "${want#docker.io/}" ] && [ ${#new[@]} = 0 ] && [ "$enabled" = true ]; then
		say "has $want"
		return
	fi
	[ "$enabled" = false ] || on plugin disable -f weft >/dev/null
	if [ "${is#docker.io/}" != "${want#docker.io/}" ]; then
		upgrade "$want" || back "no upgrade to $want"
	fi
	if [ ${#new[@]} -gt 0 ]; then
		on plugin set weft "${new[@]}" || back "settings refused"
	fi
	on plugin enable weft >/dev/null || back "$want not enabled"
	check || back "$want does not work"
	say "changed from $is to $want"
}

# back WHY returns the host of change to its earlier version and settings.
back() {
	on plugin disable -f weft >/dev/null 2>&1 || true # it may be disabled
	if [ "$(on plugin inspect -f '{{.PluginReference}}' weft)" != "$is" ]; then
		upgrade "$is" || stop "$1, and no way back to $is; weft is disabled"
	fi
	if [ ${#old[@]} -gt 0 ]; then
		on plugin set weft "${old[@]}" || stop "$1, and its earlier settings refused; weft is disabled"
	fi
	on plugin enable weft >/dev/null || stop "$1, and $is not enabled"
	stop "$1; it has $is again"
}

# check lets the plugin choose a subnet, for a network that exists for a moment.
# It does not have weft's driver, which makes networks of a swarm on managers alone.
check() {
	local name=weft-rollout-$$
	on network create --internal --ipam-driver weft:latest $name >/dev/null &&
		on network rm $name >/dev/null
}

for h in "${hosts[@]}"; do change "$h"; done
