# Every target is a command that a person could type. `make help` lists them.
SHELL      := /bin/bash
.SHELLFLAGS := -eu -o pipefail -c
.ONESHELL:

# sudo drops Go's directory from PATH, and su leaves out the administrator's programs.
export PATH := $(if $(SUDO_USER),/usr/local/go/bin:)$(PATH):/usr/local/go/bin:/usr/sbin:/sbin
GO         ?= go
ENGINE     ?= 29
FUZZTIME   ?= 3s
FOR        ?= 1h
BOOT       ?= amd64|arm64
WAYS       ?= quick|docker|cluster|swarm|pinned
# The same for the plugin and for tests, in every clone, so that each package is compiled once.
# The tags leave out unused parts of libraries, such as the debug pages of gRPC.
export GOFLAGS := -trimpath -tags=nosystemd,grpcnotrace -buildvcs=false
export CGO_ENABLED := 0

GO_ENV     := PATH='$(PATH)' $(GO) env
ARCH       ?= $(shell $(GO_ENV) GOARCH)
NATIVE     := $(if $(filter $(ARCH),$(shell $(GO_ENV) GOHOSTARCH)),yes)
BINARY     := build/weft$(if $(NATIVE),,-$(ARCH))
IPAM       := build/weft-ipam$(if $(NATIVE),,-$(ARCH))
BUNDLE     := build/plugin$(if $(NATIVE),,-$(ARCH))
override VERSION := $(or $(VERSION),$(shell hack/version.sh))
# A source archive has its commit in internal/release, and may lie inside another repository.
COMMIT     ?= $(if $(wildcard .git),$(shell git describe --always --abbrev=12 --exclude='*' --dirty 2>/dev/null))

# make race runs the tests that have one of these words in their name. make nightly has every test and the whole program
# under the race detector.
CONCURRENT := Concurrent|Parallel|Race|Racing|Simultaneous
# The packages whose tests contain a pattern.
packages_with = $(shell grep -rlE --include '*_test.go' '$(1)' cmd contrib driver internal ipam overlay | xargs dirname | sort -u | sed 's,^,./,')

# Makes a test fail that would skip for want of root or of a program.
NO_SKIPS   := REQUIRE_NETNS=1 REQUIRE_PROGRAMS=1
# Adds the long tests, the whole sweeps and the tests with rare programs (internal/testutil/tiertest).
ALL        := WEFT_TEST_ALL=1

# Compilers, tests, engines and their clients collect garbage less often. A plugin in an engine has its own environment.
build quick test test-landing test-all: export GOGC := 400

.PHONY: cytoscape help build weft-ipam plugin bundle plugin-arm64 release release-test install run test test-lanes test-landing test-landing-lanes shares test-one test-all test-all-lanes nightly nightly-lanes valid-share valid-test-lanes valid-test-landing-lanes valid-test-all-lanes valid-nightly-lanes quick everyday essential e2e-share unit unprivileged race unraced daemon root e2e e2e-20 e2e-26 e2e-28 e2e-29 e2e-site guarantees older-engines engine released soak vm old-kernel vm-test boot fuzz lint bench bench-all deps deps-all clean

help: ## list the targets
	@grep -hE '^[a-z0-9-]+:.*## ' $(MAKEFILE_LIST) | sed 's/:.*## /\t/' | expand -t 20

build: ## build the static program as build/weft; ARCH=arm64 builds build/weft-arm64
	CGO_ENABLED=0 GOARCH=$(ARCH) $(GO) build -trimpath \
		-ldflags "-s -w -X main.version=$(VERSION) -X main.commit=$(COMMIT)" -o $(BINARY) ./cmd/weft
	GOARCH=$(ARCH) hack/go-notices.sh ./cmd/weft >$(BINARY).notices.txt

weft-ipam: ## build the address server as build/weft-ipam; ARCH=arm64 builds build/weft-ipam-arm64
	CGO_ENABLED=0 GOARCH=$(ARCH) $(GO) build -trimpath -ldflags "-s -w -X main.version=$(VERSION) -X main.commit=$(COMMIT)" -o $(IPAM) ./contrib/weft-ipam
	GOARCH=$(ARCH) hack/go-notices.sh ./contrib/weft-ipam >$(IPAM).notices.txt

plugin: build ## build the folder for `docker plugin create`, build/plugin; ARCH=arm64 builds build/plugin-arm64
	VERSION='$(VERSION)' hack/plugin.sh $(BUNDLE) $(ARCH) $(BINARY)
	mkdir -p $(BUNDLE)/share/{man/man8,bash-completion/completions,zsh/site-functions,fish/vendor_completions.d}
	GOARCH= $(GO) build -tags=nosystemd,grpcnotrace,man -ldflags "-s -w -X main.version=$(VERSION)" -o build/weft-man ./cmd/weft
	build/weft-man man $(BUNDLE)/share # go run fails where /tmp is mounted with noexec

bundle: plugin ## pack the plugin for installation, as build/weft-plugin-VERSION-ARCH.tar.gz
	rm -f build/weft-plugin-*.tar.gz
	hack/bundle.sh $(BUNDLE) build/weft-plugin-$(VERSION)-$(ARCH).tar.gz

plugin-arm64: # a cross build, of which every file is checked to be for arm64
	$(MAKE) plugin ARCH=arm64

release: ## build the files of a release; SIGN_KEY=FILE signs them, REGISTRY=NAME pushes the plugin
	VERSION='$(VERSION)' REGISTRY='$(REGISTRY)' SIGN_KEY='$(SIGN_KEY)' hack/release.sh build/release

release-test: ## build a release for amd64, and test its bundle and packages
	hack/release-test.sh

root: # first among the prerequisites of what needs root, so that nothing is built in vain
	@[ "$$(id -u)" = 0 ] || { echo "make $(MAKECMDGOALS) needs root; write: sudo make $(MAKECMDGOALS)" >&2; exit 1; }

install: root plugin ## install or upgrade weft on this machine; ARGS='--docker-socket' passes arguments (root)
	@$(BUNDLE)/weft install $(value ARGS)

run: root plugin ## start Docker if needed, install the plugin, and show two containers on a network (root)
	hack/run.sh

# Without -shuffle or -count, which would turn Go's cache of test results off. Tests wait a lot, so four run at once.
# The package driver takes longest, so it starts first.
quick: ## run the short tests of the packages that a change affects; needs neither root nor Docker
	$(GO) test -vet=off -p 4 -parallel 4 ./driver ./...

# make test, make test-landing, make test-all and make nightly each run a list of targets, their lanes. LANES selects
# some of them. On GitHub, each lane is a job.
LANES = $(ALL_LANES)

# Among the first prerequisites, so that nothing is built in vain. A target for each list, because make runs each once.
valid-test-lanes valid-test-landing-lanes valid-test-all-lanes valid-nightly-lanes:
	@if [ -z '$(strip $(LANES))' ] || [ -n '$(filter-out $(ALL_LANES),$(LANES))' ]; then
		echo "LANES=$(LANES): not a list of lanes; choose from $(ALL_LANES), and put several in quotes" >&2
		exit 2
	fi

# The two lists run side by side.
TEST_ENGINE := everyday
TEST_BESIDE := unit
test test-lanes: ALL_LANES := $(TEST_ENGINE) $(TEST_BESIDE)

test-lanes: valid-test-lanes ## list the targets that make test runs
	@echo $(LANES)

test: root valid-test-lanes deps plugin ## run the short tests, and the basic end-to-end tests with the local Docker (root, Debian)
	hack/lanes.sh '$(filter $(LANES),$(TEST_ENGINE))' '$(filter $(LANES),$(TEST_BESIDE))'

# The lanes of the share depend on the commit, or on SHARE.
SHARE_LANES = $(shell SHARE='$(SHARE)' hack/share.sh lanes)
test-landing test-landing-lanes: ALL_LANES = essential lint $(SHARE_LANES)

valid-share:
	@number=$$(hack/share.sh number)
	echo "share $$number" >&2

test-landing-lanes: valid-share valid-test-landing-lanes ## print this commit's share, and list the targets that make test-landing runs
	@echo $(LANES)

# Installing packages leaves a processor idle, so the linter runs beside that. The share runs beside the essential tests.
test-landing: root valid-share valid-test-landing-lanes plugin ## run the other checks that a change must pass, with one share of the long tests; SHARE=3 selects it (root)
	ENGINE=29 hack/lanes.sh $(if $(filter $(LANES),essential e2e-share),engine,deps-all) '$(filter $(LANES),lint)'
	hack/lanes.sh '$(filter $(LANES),essential)' '$(filter $(LANES),e2e-share)' '$(filter $(LANES),$(filter-out e2e-share,$(SHARE_LANES)))'

shares: ## list the shares of make test-landing, with their lengths
	@hack/share.sh summary

test-one: root ## run one test in each lane that has it; TEST=TestName or TEST=TestName/subtest names it (root)
	@$(NO_SKIPS) CONCURRENT='$(CONCURRENT)' hack/one-test.sh

# The three lists run side by side.
TEST_ALL_ENGINE := e2e-29
TEST_ALL_LONG   := vm old-kernel unraced race
TEST_ALL_REST   := daemon older-engines release-test lint
test-all test-all-lanes: ALL_LANES := $(TEST_ALL_ENGINE) $(TEST_ALL_LONG) $(TEST_ALL_REST)

test-all-lanes: valid-test-all-lanes ## list the targets that make test-all runs
	@echo $(LANES)

# The engine is built first. Its tests wait a lot, and so should run beside the compilers and the linter, not after them.
test-all: root valid-test-all-lanes deps-all plugin ## run the checks beyond make test at once: end-to-end, long, kernel, race, lint, release (root)
	$(if $(filter $(LANES),$(TEST_ALL_ENGINE)),hack/engine.sh 29)
	hack/lanes.sh '$(filter $(LANES),$(TEST_ALL_ENGINE))' '$(filter $(LANES),$(TEST_ALL_LONG))' '$(filter $(LANES),$(TEST_ALL_REST))'

# The first two lists run side by side. The third follows, with the machine to itself. On GitHub, each lane must end
# within six hours.
NIGHTLY_ENGINES := e2e-29 e2e-20 e2e-26 e2e-28
NIGHTLY_BESIDE  := vm old-kernel unraced race daemon unprivileged lint release-test plugin-arm64
NIGHTLY_ALONE   := vm-test boot e2e-site guarantees fuzz soak bench bench-all
nightly nightly-lanes: ALL_LANES := $(NIGHTLY_ENGINES) $(NIGHTLY_BESIDE) $(NIGHTLY_ALONE)

nightly-lanes: valid-nightly-lanes ## list the targets that make nightly runs
	@echo $(LANES)

nightly: root nightly-lanes deps-all plugin ## run all tests on four Docker versions, fuzzing and benchmarks; LANES='vm fuzz' selects some (root)
	hack/deps.sh nightly
	failed=0
	WEFT_NIGHTLY=1 hack/lanes.sh '$(filter $(LANES),$(NIGHTLY_ENGINES))' '$(filter $(LANES),$(NIGHTLY_BESIDE))' || failed=1
	FUZZTIME=60s hack/lanes.sh '$(filter $(LANES),$(NIGHTLY_ALONE))' || failed=1
	exit $$failed

# listed_tests runs the tests that a command lists, and fails if one does not exist. Its second argument has flags and
# packages for go test.
define listed_tests
	mkdir -p build
	$(1) >build/$@.txt
	$(NO_SKIPS) $(GO) test -vet=off -tags=e2e,nosystemd,grpcnotrace -count=1 -v \
		-run "$$(hack/test-list.sh pattern build/$@.txt)" $(2) | tee build/$@.log
	hack/test-list.sh check build/$@.txt build/$@.log
endef

everyday: ## run the end-to-end tests marked //tier:everyday with this machine's Docker
	export ENGINE=
	$(call listed_tests,hack/tier.sh $@,-parallel 10 -timeout 20m ./e2e)

essential: ## run the tests marked //tier:essential with Docker 29: stored sets, upgrades, guarantees, what is closed
	export ENGINE=29 REQUIRE_HISTORY=1 $(ALL)
	$(call listed_tests,hack/tier.sh $@,-parallel 3 -timeout 40m ./e2e ./e2e/daemon ./cmd/weft)

e2e-share: ## run the end-to-end tests of one share with Docker 29, with their nightly cases; SHARE=3 selects it
	export ENGINE=29 REQUIRE_HISTORY=1 WEFT_NIGHTLY=1
	elsewhere=$$(hack/share.sh elsewhere | hack/test-list.sh pattern -)
	$(call listed_tests,hack/share.sh tests,-skip "$$elsewhere" -parallel 5 -timeout 40m ./e2e)

older-engines: ## run the end-to-end tests marked //tier:older-engines with Docker 20.10
	export ENGINE=20 $(ALL)
	$(call listed_tests,hack/tier.sh $@,-parallel 10 -timeout 20m ./e2e)

unit: ## run go test ./..., and fail if a test lacks root or a program (root)
	$(if $(SHORTENED),install -D -m 644 /dev/null '$(SHORTENED)')
	WEFT_SHORTENED='$(abspath $(SHORTENED))' $(NO_SKIPS) $(GO) test -vet=off -shuffle=on -p 4 -timeout 20m ./...

unprivileged: ## run go test ./... as the user nobody
	hack/unprivileged.sh -vet=off -shuffle=on -p 4

race: ## run the concurrency tests with the race detector; WEFT_NIGHTLY=1 runs all that need no Docker
	export $(NO_SKIPS) CGO_ENABLED=1 GORACE=atexit_sleep_ms=0
ifdef WEFT_NIGHTLY
	$(ALL) $(GO) test -race -vet=off -shuffle=on -p 2 -timeout 40m ./...
else
	$(GO) test -race -vet=off -shuffle=on -p 2 -timeout 20m -run '$(CONCURRENT)' $(call packages_with,^func Test\w*($(CONCURRENT)))
endif

# With SHORTENED=FILE, make unit lists the tests that it has skipped or shortened, and make unraced runs only these.
unraced: ## run the long tests that need no Docker, without the race detector
ifdef SHORTENED
	mapfile -t packages < <(cut -d' ' -f2- '$(SHORTENED)' | sort -u)
	tests=$$(cut -d' ' -f1 '$(SHORTENED)' | sort -u | paste -sd'|')
	[ -n "$$tests" ] || { echo "SHORTENED=$(SHORTENED): lists no test; run make unit with it first" >&2; exit 2; }
else
	list=$$(hack/tiered-packages.sh)
	mapfile -t packages <<<"$$list"
	tests='.*'
endif
	$(ALL) $(NO_SKIPS) $(GO) test -vet=off -shuffle=on -p 3 -timeout 30m -run "^($$tests)\$$" "$${packages[@]}"

daemon: ## test the whole program without Docker; WEFT_NIGHTLY=1 adds the race detector
	export $(ALL) $(NO_SKIPS)
ifdef WEFT_NIGHTLY
	CGO_ENABLED=1 $(GO) test -race -vet=off -tags=e2e,nosystemd,grpcnotrace -shuffle=on -timeout 1h ./e2e/daemon
else
	echo "left to make nightly: these tests with the race detector"
	$(GO) test -vet=off -tags=e2e,nosystemd,grpcnotrace -shuffle=on -timeout 30m ./e2e/daemon
endif

e2e: ## run the end-to-end tests with Docker; ENGINE=29, 28, 26 or 20 selects its version
	ENGINE=$(ENGINE) $(ALL) $(NO_SKIPS) $(GO) test -vet=off -tags=e2e,nosystemd,grpcnotrace -count=1 -parallel 5 -timeout $(if $(WEFT_NIGHTLY),3h,70m) -v ./e2e/

e2e-20 e2e-26 e2e-28 e2e-29: e2e-%:
	$(MAKE) e2e ENGINE=$*

e2e-site: deps-all plugin ## test weft and weft-ipam against OpenStack Neutron, with Keystone and OVN
	ENGINE=$(ENGINE) $(ALL) $(GO) test -tags=e2e,site,nosystemd,grpcnotrace -count=1 -timeout 30m -v -run '^TestSite$$' ./e2e/

guarantees: deps-all plugin ## test docs/guarantees.md with random events; FOR=1h sets the time, WAYS=swarm selects a setup
	failed=0
	for engine in 29 20; do # Each engine skips the ways of the other.
		ENGINE=$$engine $(NO_SKIPS) $(GO) test -vet=off -tags=e2e,nosystemd,grpcnotrace -count=1 -parallel 2 -timeout 0 -v \
			-run '^TestGuaranteesHoldInGeneratedHistories$$/($(WAYS))' ./e2e/ -guarantees.for=$(FOR) || failed=1
	done
	exit $$failed

engine: deps-all ## prepare Docker for the tests in /var/cache/weft; ENGINE=26, 28 or 29 selects its version
	hack/engine.sh $(ENGINE)

released: deps ## write the stored state of COMMIT=HEAD to build/released, as input for upgrade tests
	commit=$$(git rev-parse --verify --short=7 '$(COMMIT:-dirty=)^{commit}')
	WEFT_RELEASED=$$commit ENGINE=$(ENGINE) WEFT_NIGHTLY=1 $(GO) test -tags=e2e,nosystemd,grpcnotrace -count=1 -timeout 40m -v -run '^TestReleased$$' ./e2e/

soak: deps-all plugin ## run the endurance tests: long cluster outages, 200 hosts, a large swarm
	WEFT_SOAK=1 $(GO) test -count=1 -timeout 30m -v -run 'Gossip|Scale' ./internal/cluster/gossip
	WEFT_SOAK=1 $(GO) test -count=1 -timeout 30m -v -run 'Divided(Calls|Large)|UnderRandomFailures' ./ipam ./ipam/internal/blocks
	WEFT_SOAK=1 CGO_ENABLED=1 $(GO) test -race -tags=e2e,nosystemd,grpcnotrace -count=1 -timeout 30m -v -run 'Frozen|AcrossKills' ./e2e/daemon
	hack/tier.sh soak >build/soak.txt
	WEFT_SOAK=1 ENGINE=$(ENGINE) $(GO) test -tags=e2e,nosystemd,grpcnotrace -count=1 -timeout 150m -v \
		-run "$$(hack/test-list.sh pattern build/soak.txt)" ./e2e/

# vm_tests compiles the tests of the list VM_LIST, and runs them in a virtual machine.
define vm_tests
	export VM_RUN='$(value VM_RUN)' VM_BENCH='$(VM_BENCH)' WEFT_NIGHTLY='$(WEFT_NIGHTLY)'
	rm -rf build/$@ && mkdir -p build/$@
	for p in $$(hack/vm-tests.sh packages); do
		$(GO) test -c -vet=off -ldflags '-s -w' -tags=e2e,nosystemd,grpcnotrace -o build/$@/$${p##*/}.test ./$$p
		[ $$p != e2e ] || $(GO) build -tags=e2e,nosystemd,grpcnotrace -o build/$@/probe ./e2e/probe
		[ $$p != e2e ] || hack/engine.sh 29 # The machine has no network, and mixed clusters need this engine too.
	done
	VM_TIMEOUT=$${VM_TIMEOUT:-$(if $(WEFT_NIGHTLY),2h,45m)} $(if $(VM_BENCH),VM_CPU=$${VM_CPU:-max}) \
		$(if $(VM_BENCH)$(VM_RUN)$(WEFT_NIGHTLY),,VM_CPUS=$${VM_CPUS:-1}) \
		hack/vm.sh . env VM_LIST="$$VM_LIST" VM_RUN="$$VM_RUN" VM_BENCH="$$VM_BENCH" WEFT_NIGHTLY="$$WEFT_NIGHTLY" ENGINE=$(ENGINE) $${GOGC:+GOGC=$$GOGC} hack/vm-tests.sh
endef

vm: plugin ## run the kernel feature tests in a virtual machine; VM_RUN=PATTERN or VM_BENCH=PATTERN runs others
	export VM_LIST=internal/testutil/netnstest/vm.txt
	$(vm_tests)

old-kernel: plugin ## run the firewall's tests under Linux 5.10; WEFT_NIGHTLY=1 adds the README's examples
	export VM_LIST=hack/old-kernel.txt VM_DEBIAN=bullseye
	$(vm_tests)

vm-test: plugin ## run make test in a virtual machine with Debian's kernel; PACKAGES='driver e2e' selects some
	hack/vm-make-test.sh $(PACKAGES)

boot: root ## test reboots, a power cut and a package upgrade in an emulator; BOOT=amd64 or arm64 selects one (root)
	@[[ '$(BOOT)' =~ ^(amd64|arm64|amd64\|arm64)$$ ]] || { echo 'BOOT=$(BOOT): no such host; write amd64 or arm64' >&2; exit 2; }
	hack/deps.sh nightly
	$(ALL) $(NO_SKIPS) $(GO) test -vet=off -tags=e2e,nosystemd,grpcnotrace -count=1 -timeout 3h -v -run '/($(BOOT))' ./e2e/boot

fuzz: ## run every fuzz target; FUZZTIME=1m sets the time for each
	hack/fuzz.sh $(FUZZTIME)

lint: ## run golangci-lint on the code, and actionlint on GitHub's workflows
	hack/lint.sh

CYTOSCAPE := 3.35.1
# Its file contains parts of these libraries without their licenses. The versions are the lowest that it accepts.
CYTOSCAPE_PARTS := gl-matrix@3.4.3 heap@0.2.7 lodash@4.17.21
cytoscape: ## fetch the page's graph library from npm and compare it with the committed one (needs npm)
	mkdir -p build/cytoscape/files
	cd build/cytoscape
	npm pack --silent cytoscape@$(CYTOSCAPE)
	tar -xzf cytoscape-$(CYTOSCAPE).tgz
	cp package/dist/cytoscape.esm.min.mjs files/cytoscape.mjs
	cp package/LICENSE files/cytoscape.LICENSE.txt
	for part in $(CYTOSCAPE_PARTS); do
		printf '\n--- %s, in Cytoscape.js\n\n' "$${part%@*}"
		tar -xzOf "$$(npm pack --silent $$part)" --wildcards 'package/LICENSE*'
	done >>files/cytoscape.LICENSE.txt
	sha256sum -c ../../cmd/weft/internal/daemon/page/cytoscape.sha256

bench: root deps-all plugin ## measure the main figures, and fail if one misses its limit twice; BENCH=connect runs one benchmark
	mkdir -p build/bench
	rm -f build/bench/limits.txt
	failed=0
	ENGINE=$(ENGINE) $(ALL) $(NO_SKIPS) $(GO) test -vet=off -tags=e2e,nosystemd,grpcnotrace -count=1 -run '^$$' -bench '^BenchmarkLimits$$' -benchtime 1x \
		./e2e/ -limits.only='$(BENCH)' -limits.table="$$PWD/build/bench/limits.txt" || failed=1
	cat build/bench/limits.txt
	exit $$failed

bench-all: root deps-all plugin ## run every benchmark, without limits; write profiles and curves to build/bench
	mkdir -p build/bench
	export $(ALL)
	packages=$$(grep -rl --include='*_test.go' --exclude-dir={build,e2e} '^func Benchmark' . | xargs dirname | sort -u | grep -vx ./driver)
	failed=0
	$(GO) test -run '^$$' -bench . -benchtime 1s $$packages || failed=1
	$(GO) test -run '^$$' -bench . -benchtime 1s -outputdir build/bench -cpuprofile cpu.out -memprofile memory.out -mutexprofile mutex.out -o build/bench/driver.test ./driver || failed=1
	ENGINE=$(ENGINE) $(GO) test -tags=e2e,nosystemd,grpcnotrace -count=1 -p 1 -timeout 90m -run '^$$' -bench . -skip '^BenchmarkLimits$$' -benchtime 1x ./e2e/ ./e2e/daemon || failed=1
	exit $$failed

deps: root ## install the Debian packages that make test needs (root)
	hack/deps.sh

deps-all: root ## install the Debian packages that make test-all needs (root)
	hack/deps.sh all

clean: ## delete the folder build
	rm -rf build
