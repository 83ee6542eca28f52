#!/usr/bin/env bash
# Shows the plugin at work on this machine; may be repeated. On Debian, installs
# an engine where there is none. Starts it if it does not answer, installs the plugin
# as weft:latest and lets two containers reach each other on the network net1. Like
# every weft install, it sets up firewalld if that runs, and adds the units weft-resolv.*
# and a drop-in for nftables.service if systemd does.
#   DOCKER_HOST    where the engine listens, a unix:// address
#   DOCKERD_FLAGS  further flags for an engine that has to be started
#   PORT           the host's port that is published, 8080
set -euo pipefail
cd "$(dirname "$0")/.."
. hack/debian.sh
plugin=weft:latest image=weft-busybox network=net1 label=weft.example port=${PORT:-8080}
sock=${DOCKER_HOST:-unix:///var/run/docker.sock}
export DOCKER_HOST=$sock

say() { printf '\n\033[1m== %s\033[0m\n' "$*"; }
# show prints a command as it could be typed, and runs it.
show() {
	printf '$'
	for a; do [[ $a == *[!a-zA-Z0-9_=:./-]* ]] && printf " '%s'" "$a" || printf ' %s' "$a"; done
	printf '\n'
	"$@"
}
answers() { docker version >/dev/null 2>&1; }
[ "$(id -u)" = 0 ] || { echo "hack/run.sh needs root; write: sudo make run" >&2; exit 1; }

missing=()
command -v docker >/dev/null && { answers || command -v dockerd >/dev/null; } || missing+=(docker.io)
if is_debian; then
	[ -x /bin/busybox ] && dpkg-query -W busybox-static >/dev/null 2>&1 || missing+=(busybox-static)
elif [ ${#missing[@]} -gt 0 ]; then
	echo "make run needs Docker; install it with your package manager, and start it" >&2
	exit 1
else
	image=busybox # Docker pulls it. A busybox of the machine may lack httpd, as Alpine's does.
fi
if [ ${#missing[@]} -gt 0 ]; then
	say "installing ${missing[*]}"
	apt-get update -q
	# From Debian 13 on, the client of docker.io is a package of its own.
	if [ "${missing[0]}" = docker.io ] && apt-cache show docker-cli >/dev/null 2>&1; then
		missing+=(docker-cli)
	fi
	DEBIAN_FRONTEND=noninteractive apt-get install -q -y --no-install-recommends "${missing[@]}" iptables
fi

# The package may just have started the engine as a service.
for _ in 1 2 3; do answers && break; sleep 1; done
if ! answers; then
	say "starting an engine, log in build/dockerd.log"
	# shellcheck disable=SC2086 # flags are words
	setsid dockerd --host "$sock" --pidfile "$PWD/build/dockerd.pid" ${DOCKERD_FLAGS:-} >build/dockerd.log 2>&1 </dev/null &
	engine=$!
	for i in $(seq 60); do
		answers && break
		kill -0 $engine 2>/dev/null && [ "$i" -lt 60 ] || { tail -20 build/dockerd.log >&2; echo "the engine did not start" >&2; exit 1; }
		sleep 0.5
	done
	echo "stop it with: ${SUDO_USER:+sudo }kill $engine" # here too, in case a later step fails
fi
echo "engine $(docker version --format '{{.Server.Version}}')"

# What an earlier run made goes first; networks of others keep the plugin that they use.
docker ps -aq --filter "label=$label" | xargs -r docker rm -f >/dev/null
docker network ls -q --filter "label=$label" | xargs -r docker network rm >/dev/null
used=$(docker network ls --filter "driver=$plugin" --format '{{.Name}}' | xargs)
if [ -n "$used" ] && docker plugin inspect $plugin >/dev/null 2>&1; then
	say "keeping the $plugin that is there: networks use it ($used); make install upgrades it"
	docker plugin enable $plugin >/dev/null 2>&1 || true
else
	say "installing $plugin; the command stays in build/"
	show build/plugin/weft install --plugin weft --bin-dir build
fi

if is_debian && ! docker image inspect $image >/dev/null 2>&1; then
	say "making the image $image from this machine's busybox"
	tar -C / -c --transform 's,^bin/busybox$,bin/sh,' bin/busybox | docker import - $image >/dev/null
fi

if docker network inspect $network >/dev/null 2>&1; then
	echo "there is already a network $network that this did not make; remove it first" >&2
	exit 1
fi
say "two containers on a network"
show docker network create --label $label -d $plugin --ipam-driver $plugin $network
show docker run -d --name weft-web --label $label --network $network -p "$port:80" $image \
	sh -c 'busybox mkdir -p /www && echo hello from weft-web >/www/index.html && exec busybox httpd -f -p 80 -h /www' sh
show docker run --rm --label $label --network $network $image \
	sh -c 'busybox ip -4 addr show eth0; busybox ping -c 2 weft-web && busybox wget -qO- http://weft-web/' sh
say "the published port, from this machine"
show docker run --rm --network host $image sh -c 'busybox wget -qO- http://127.0.0.1:'"$port"'/' sh

say "done: weft-web is still running on $network. What the plugin says:"
id=$(docker plugin inspect -f '{{.Id}}' $plugin)
root=$(docker info --format '{{.DockerRootDir}}')
show build/weft status --socket "$root/plugins/$id/propagated-mount/admin.sock"

say "to install the command weft"
echo "${SUDO_USER:+sudo }make install"
say "to clean up, also before the manual's examples, which use port 8080 too"
sudo=${SUDO_USER:+sudo }
echo "${sudo}docker rm -f weft-web"
echo "${sudo}docker network rm $network"
echo "${sudo}docker rmi $image"
say "to remove weft too, if no other network uses it"
echo "${sudo}build/weft uninstall --all"
if [ -n "${engine:-}" ]; then
	say "to stop the engine that this has started"
	echo "${sudo}kill $engine"
fi
