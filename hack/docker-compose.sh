#!/usr/bin/env bash
# Prints the path of the newest Compose, and builds it first if it is missing (two
# minutes). No distribution has it yet, so it is compiled from its Go module, as the
# dependency of an empty one: go install refuses its exclude directives.
#
#   DOCKER_COMPOSE  the absolute path of a Compose to use instead
#   WEFT_CACHE      where it is kept, /var/cache/weft
set -euo pipefail
module=github.com/docker/compose/v5 version=v5.8.1
if [ -n "${DOCKER_COMPOSE:-}" ]; then
	echo "$DOCKER_COMPOSE"
	exit
fi
cache=${WEFT_CACHE:-/var/cache/weft}
program=$cache/docker-compose-$version
mkdir -p "$cache"

exec 9>"$program.lock"
flock 9
if [ ! -e "$program" ]; then
	scratch=$(mktemp -d)
	trap 'rm -rf "$scratch"' EXIT
	cd "$scratch"
	export GOFLAGS='-trimpath -mod=mod' CGO_ENABLED=0 GOGC=400
	{
		go mod init scratch
		go get "$module/cmd@$version"
		go build -ldflags "-s -w -X $module/internal.Version=$version" -o "$program.new" "$module/cmd"
	} >&2 9>&-
	mv "$program.new" "$program"
fi
echo "$program"
