#!/usr/bin/env bash
# Makes the changes to a job's container and kernel that tests must not make to a
# developer's machine.
set -euo pipefail
cd "$(dirname "$0")/.."
hack/deps.sh # for modprobe

# make test-all needs this module, which Docker 27 and later may not load.
[ -d /proc/sys/net/bridge ] || modprobe br_netfilter

# With noexec, the tests without an engine would keep their files on the disk, and wait for it.
mount -o remount,bind,exec /dev/shm
