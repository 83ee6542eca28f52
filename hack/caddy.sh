#!/usr/bin/env bash
# Prints the path of Caddy, and installs it first if it is missing. Debian's package
# is years older than the image caddy:2, so it is conda-forge's build.
#
#   CADDY       the absolute path of a Caddy to use instead
#   WEFT_CACHE  where it is installed, /var/cache/weft
set -euo pipefail
. "$(dirname "$0")/conda-forge.sh"
conda_program caddy 2.11.2
