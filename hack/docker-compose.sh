#!/usr/bin/env bash
# Prints the path of Compose 5, and installs it first if it is missing. Debian has
# no Compose with pre_start hooks, so it is conda-forge's build.
#
#   DOCKER_COMPOSE  the absolute path of a Compose to use instead
#   WEFT_CACHE      where it is installed, /var/cache/weft
set -euo pipefail
. "$(dirname "$0")/conda-forge.sh"
conda_program docker-compose 5.5.1
