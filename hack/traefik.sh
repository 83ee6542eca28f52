#!/usr/bin/env bash
# Prints the path of Traefik, and installs it first if it is missing. Debian has
# no package, so it is conda-forge's build.
#
#   TRAEFIK     the absolute path of a Traefik to use instead
#   WEFT_CACHE  where it is installed, /var/cache/weft
set -euo pipefail
. "$(dirname "$0")/conda-forge.sh"
conda_program traefik 3.7.1
