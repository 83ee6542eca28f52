#!/usr/bin/env bash
# Runs the tests of make test under Debian's kernel, which has every feature that
# weft uses: hack/vm-make-test.sh [PACKAGE...]. A test must not pass only because
# the developer's kernel lacks something. The packages are compiled here, and run
# one by one in the machine of hack/vm.sh. e2e stands for e2e/everyday.txt.
set -euo pipefail
cd "$(dirname "$0")/.."
binaries=$PWD/build/vm-test

# run_package PACKAGE runs its tests where go test would run them.
run_package() {
	local flags=(-test.timeout 90m)
	[ "$1" != e2e ] || flags+=(-test.v -test.run "$(hack/test-list.sh pattern e2e/everyday.txt)")
	(cd "$1" && "$binaries/$1.test" "${flags[@]}")
}

if [ "${1:-}" = in-guest ]; then
	shift
	hack/vm-modules.sh
	export REQUIRE_NETNS=1 REQUIRE_PROGRAMS=1 REQUIRE_KERNEL=1 E2E_PROBE=$binaries/probe E2E_SLOW=10 GOGC=400
	failed=()
	for package; do
		begun=$SECONDS
		run_package "$package" || failed+=("$package")
		echo "--- $package took $((SECONDS - begun)) s"
	done
	echo "=== Linux $(uname -r): ${#failed[@]} of $# packages failed"
	for package in "${failed[@]}"; do echo "WRONG: $package failed"; done
	[ ${#failed[@]} -eq 0 ]
	exit
fi

packages=("${@#./}")
if [ $# = 0 ]; then
	listed=$(go list -f '{{if or .TestGoFiles .XTestGoFiles}}{{.ImportPath}}{{end}}' ./...)
	mapfile -t packages <<<"${listed//"$(go list -m)/"/}"
	packages+=(e2e)
fi
rm -rf "$binaries"
go build -tags=e2e,nosystemd -o "$binaries/probe" ./e2e/probe
for package in "${packages[@]}"; do
	go test -c -vet=off -ldflags '-s -w' -tags=e2e,nosystemd -o "$binaries/$package.test" "./$package"
done
VM_TIMEOUT=${VM_TIMEOUT:-3h} hack/vm.sh . hack/vm-make-test.sh in-guest "${packages[@]}"
