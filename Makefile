GO       ?= go
BIN      := bin/quorate
# Replaces the version in internal/base/buildinfo, for a vendor's builds.
VERSION  ?=
COMMIT   ?= $(shell git rev-parse HEAD 2>/dev/null)
STAMP    := github.com/quorate/quorate/internal/base/buildinfo
LDFLAGS  := -s -w -X $(STAMP).version=$(VERSION) -X $(STAMP).commit=$(COMMIT)
FUZZTIME ?= 10s
LINT     := GO="$(GO)" $(CURDIR)/.ci/golangci-lint
TESTFLAGS ?=
UPDATE   := .ci/update
# Modules of their own: what they depend on never enters the product's go.mod.
COMPAT   := test/compat
PEERS    := test/bench
BROWSER  := test/browser
UI       := internal/console/ui

# All targets compile with the same flags, so that they share the build cache. The linker drops debug information anyway, and
# GOGC gives the compiler and the linker more memory. Together they save about 15% of the CPU time of `make`.
BUILD_FLAGS := -trimpath -gcflags=all=-dwarf=false '-toolexec=env GOGC=400'
export GOFLAGS := $(strip $(BUILD_FLAGS) $(subst $(BUILD_FLAGS),,$(shell $(GO) env GOFLAGS)))
export CGO_ENABLED := 0
# Randomized tests use fixed seeds, except in `make long`.
export QUORATE_SEED ?= 1
export RAPID_SEED := $(QUORATE_SEED)

.PHONY: lifetime long upgrade build dist deploy-test test race lint fuzz sim-long saturate e2e browser compat chaos s3 bench bench-peers bench-failover cases-full model-full gen check-gen fix ci full release smoke deps deps-full deps-release vet

build:
	CGO_ENABLED=0 $(GO) build -trimpath -ldflags "$(LDFLAGS)" -o $(BIN) ./cmd/quorate

# Archives, deb and rpm packages, container images and checksums in dist/. Needs GNU tar, zip and sha256sum; the images need apt-get.
PLATFORMS ?= linux/amd64 linux/arm64 darwin/amd64 darwin/arm64 windows/amd64
dist:
	GO="$(GO)" LDFLAGS="$(LDFLAGS)" PLATFORMS="$(PLATFORMS)" sh deploy/packaging/dist.sh

# Tests the packages in dist/, the deployment guide and deploy/ under systemd and Kubernetes, in namespaces. Needs root, and `make dist` first.
export DEPLOY_TOOLS ?= $(HOME)/.cache/quorate-test/tools
deploy-test: deps-release
	cd test/deploy && PATH="$$PATH:$(DEPLOY_TOOLS)/bin" $(GO) test $(TESTFLAGS) -tags deploy -count=1 -parallel 4 -timeout 60m -skip '$(DEPLOY_SKIP)'

vet:
	$(GO) vet -tags saturate,chaos,deploy,history,s3 ./...

# These packages start first, so that others run while they wait.
SLOWEST := ./internal/broker ./internal/node ./cmd/quorate ./internal/cli/...

# `test`, `test-all` and the race detector's targets use Go's test cache. docs/development/testing.md lists what that cache cannot see.
# The binary that their tests run has no commit in it, and is replaced only when it differs, so a commit alone repeats no test.
TEST_BIN := bin/test/quorate
.PHONY: test-all test-binary test-times
test-binary:
	$(GO) build -buildvcs=false -ldflags '-s -w' -o $(TEST_BIN).next ./cmd/quorate
	@cmp -s $(TEST_BIN).next $(TEST_BIN) || install $(TEST_BIN).next $(TEST_BIN)

# The library rapid reads its seed before Go records what a test reads, so only results with the default seed are cached.
CACHED_TEST = QUORATE_BIN='$(CURDIR)/$(TEST_BIN)' $(GO) test $(TESTFLAGS) $(if $(filter-out 1,$(QUORATE_SEED)),-count=1) -vet=off
# test/lint reads the repository through git and the go command.
UNCACHED := ./test/lint

# `test` runs the unit and property tests, the fuzz seeds, the end-to-end tests and the checks of the repository. `test-all` adds the
# simulators, and the tests that start whole brokers. Tests that call t.Parallel wait more than they work. `make lint` runs vet.
SYSTEM_TESTS := test/.*|cmd/quorate|internal/(broker|node|cli/(check|drill|manage|serve)|gen/requestcodes)
test: TESTED = ./test/e2e $$($(GO) list ./... | grep -vE '/quorate/($(SYSTEM_TESTS))$$')
test-all: TESTED = $(SLOWEST) ./...
test test-all: test-binary
	$(CACHED_TEST) -count=1 $(UNCACHED)
	packages=$$($(GO) list $(TESTED)) && \
		$(CACHED_TEST) -p 4 -parallel 8 -timeout 20m $$(echo "$$packages" | grep -vxF "$$($(GO) list $(UNCACHED))")

# Runs `test-all` without the test cache, and lists the packages whose tests take the most CPU time.
test-times:
	@log=$$(mktemp) && trap 'rm -f "$$log"' EXIT && \
		CPUTIME_LOG=$$log $(MAKE) --no-print-directory test-all TESTFLAGS='-exec $(CURDIR)/.ci/cputime' && \
		echo '== CPU time of tests, without their compilation' && sort -rn "$$log" | awk 'NR <= 20; { all += $$1 } END { printf "%7.1f CPU s  all\n", all }'

# The three targets of the race detector use the same flags, so each finds the results of the smaller ones in the cache.
# Heavy tests shrink themselves under -short.
RACE_SIZE ?= -short
race-core race race-full: test-binary
	CGO_ENABLED=1 GORACE=atexit_sleep_ms=0 $(CACHED_TEST) -race $(RACE_SIZE) -p 3 -parallel 4 -timeout 30m $(RACE_PACKAGES)

# The paths of a message and of an election.
race-core race-core-build: RACE_PACKAGES = ./internal/store/... ./internal/replication ./internal/remoting ./internal/controller/consensus \
	./internal/broker/messaging/produce ./internal/broker/messaging/pull ./internal/broker/core/write ./internal/base/lifecycle ./internal/base/watermark

# All packages that own goroutines, and the rig's cluster scenarios.
race race-build: RACE_PACKAGES = ./internal/broker/... ./internal/store/... ./test/cluster ./internal/replication ./internal/controller \
	./internal/controller/consensus ./internal/remoting ./internal/proxy/... ./internal/namesrv ./internal/client ./internal/admin ./internal/client/bench \
	./internal/console/... ./internal/observe/exporter ./internal/base/lifecycle ./internal/cluster/nameservers ./internal/base/watermark

# Also the wiring, the commands and the system tests. The simulators are one goroutine, and rules and formats start none.
RACELESS := test/sim(/.*)?|test/(lifetime|release|scale|lint)|internal/(ha|ha/group|controller/(lead|replicas)|message|protocol|namesrv/route|broker/role/advice|conf|conf/javakeys|base/fastjson|gen/.*)
race-full race-full-build: RACE_PACKAGES = $(SLOWEST) $$($(GO) list ./... | grep -vE '/quorate/($(RACELESS))$$')

# These only fill the build cache, in the background of the gate.
.PHONY: race-core race-full race-core-build race-build race-full-build lint-build
race-core-build race-build race-full-build:
	CGO_ENABLED=1 $(GO) list -race -test -deps -export $(RACE_PACKAGES) > /dev/null
lint-build:
	$(LINT) version

# In the other modules, only code added since the first release is checked.
lint:
	$(LINT) run
	for module in $(COMPAT) $(BROWSER) $(PEERS) examples/go tools/image; do (cd $$module && $(LINT) run --new-from-rev 256fd4d) || exit; done

# The cases named TestSmoke… of the slow suites: the Java client, a gRPC SDK, the browser and kill -9.
# Also the example that a user's own tests start from. It is not in `test-all`, because its module compiles the servers a second time.
SMOKE := QUORATE_BIN=$(CURDIR)/$(BIN) $(GO) test $(TESTFLAGS) -vet=off -tags chaos -count=1 -timeout 15m -run '^TestSmoke'
.PHONY: smoke-clients smoke-browser smoke-servers
smoke: build deps $(UI)/node_modules/.package-lock.json
	@$(MAKE) --no-print-directory -j 2 smoke-clients smoke-browser smoke-servers
smoke-clients:
	@sh .ci/skipped java
	cd $(COMPAT) && $(SMOKE) .
	cd $(COMPAT) && $(GO) test $(TESTFLAGS) -vet=off -count=1 -timeout 5m ./example/...
smoke-browser:
	@sh .ci/skipped browser
	cd $(BROWSER) && $(SMOKE) .
smoke-servers:
	$(SMOKE) ./test/chaos

fuzz:
	@GO="$(GO)" FUZZTIME=$(FUZZTIME) sh test/lint/fuzz.sh

# As many seeds as have not been run yet, and many of what catches each mutant; takes an hour or more. Whether what Controllers
# answer is linearizable, over many operations; takes half a minute.
SEEDS ?= 20000
OPS ?= 100000
sim-long:
	$(GO) test -count=1 -timeout 1h ./test/sim -seeds 2000
	$(GO) test -count=1 -timeout 6h ./test/sim/failover -v -seeds $(SEEDS) -aimed-seeds 500
	$(GO) test -count=1 -timeout 30m ./internal/controller -v -ops $(OPS) -member-runs 200

# Many seeds of the lifetime test, with failed schedules reduced to the steps that matter, and the mutants.
lifetime:
	$(GO) test -count=1 -timeout 6h ./test/lifetime -seeds $(or $(LIFETIMES),2000) -mutants

# Whether the lifetime test notices when a fix is undone.
.PHONY: mutants seeds
mutants:
	$(GO) test -count=1 -timeout 6h ./test/lifetime -run '^TestUndoneFixesAreCaught$$' -mutants

# New seeds of the lifetime test each day, in batches of 40 with one process and 1.6 GB per core. Failures leave logs in bin/seeds.
# SCHEDULES=faults runs only the schedules with faults, and SCHEDULES=ordinary only those of ordinary events.
SCHEDULES ?= all
SEED_TESTS_faults   := TestLifetime
SEED_TESTS_ordinary := TestOrdinaryLife
SEED_TESTS_all      := TestLifetime|TestOrdinaryLife
FIRST_SEED ?= $(or $(filter-out 1,$(QUORATE_SEED)),$(shell date +%y%m%d0001))
seeds:
	$(if $(SEED_TESTS_$(SCHEDULES)),,$(error SCHEDULES must be faults, ordinary or all))
	$(GO) test -c -vet=off -tags batch -ldflags=-checklinkname=0 -o bin/lifetime.test ./test/lifetime
	first=$(FIRST_SEED) && count=$(or $(LIFETIMES),200) && echo "make seeds FIRST_SEED=$$first LIFETIMES=$$count SCHEDULES=$(SCHEDULES)" && \
		cd test/lifetime && seq $$first 40 $$((first + count - 1)) | xargs -P $$(getconf _NPROCESSORS_ONLN) -I FIRST \
		env QUORATE_SEED=FIRST GOMAXPROCS=1 GODEBUG=madvdontneed=0,adaptivestackstart=0,gcshrinkstackoff=1 \
		$(CURDIR)/bin/lifetime.test -test.run '^($(SEED_TESTS_$(SCHEDULES)))$$' -seeds 40 -failures 40 -effects=false -reduce 0 -logs $(CURDIR)/bin/seeds

# The same cases against embed and against the binary over TCP: in test too, here against the binary as it is shipped.
e2e: build
	QUORATE_BIN=$(CURDIR)/$(BIN) $(GO) test -count=1 -timeout 10m ./test/e2e/...

# A rolling upgrade from the previous release with rollback, and the multi-step commands beside a replica group of that release.
# Needs the git history.
PREVIOUS_RELEASE = $(shell sed -n 's/^const PreviousRelease = "\(.*\)"/\1/p' test/process/release.go)
MULTI_STEP = $(GO) test $(TESTFLAGS) -vet=off -count=1 -parallel 4 -timeout 30m ./cmd/quorate
upgrade: build
	QUORATE_BIN=$(CURDIR)/$(BIN) $(GO) test $(TESTFLAGS) -vet=off -tags history -count=1 -parallel 4 -timeout 15m ./test/release
	$(MULTI_STEP) -run TestMultiStepCommands -every-request
	dir=$$(mktemp -d) && trap 'rm -rf "$$dir"' EXIT && git archive $(PREVIOUS_RELEASE) | tar x -C "$$dir" && \
		$(GO) -C "$$dir" build -trimpath -buildvcs=false -o quorate ./cmd/quorate && \
		$(MULTI_STEP) -run 'TestMultiStepCommands//earlier_release' -release "$$dir/quorate"

# Everything that is too long for the gate, with a new random seed. Takes hours and needs root.
long:
	$(MAKE) QUORATE_SEED=$$(date +%s) QUORATE_CHAOS=full QUORATE_COMPAT=full RACE_SIZE= test-all race-full compat chaos dist deploy-test fuzz cases-full model-full sim-long lifetime saturate

# Saturating load on a replica group with default timing must cause no election. Needs root.
SATURATE ?= 10m
saturate: build
	cd test/chaos && QUORATE_BIN=$(CURDIR)/$(BIN) $(GO) test -tags chaos,saturate -count=1 -timeout 0 -v -run TestSaturatingLoad -saturate $(SATURATE)

.PHONY: console check-console screenshots bench-console
$(UI)/node_modules/.package-lock.json: $(UI)/package-lock.json
	cd $(UI) && npm ci

# Regenerates the console's OpenAPI description, TypeScript types and embedded assets. Needs Node.js 26.
console: $(UI)/node_modules/.package-lock.json
	$(GO) run ./internal/console/openapi > $(UI)/openapi.json
	cd $(UI) && npm run --silent build

# tsc, ESLint and Prettier; fails if the committed generated files do not match their source.
check-console: console
	cd $(UI) && npm run --silent check
	@! git status --porcelain -- $(UI)/openapi.json $(UI)/src/api/schema.d.ts internal/console/assets/dist | grep '^.[^ ]' || \
		{ echo "these files were out of date; commit them" >&2; exit 1; }

# Every console page in both themes, in Chinese and at phone width, with contact sheets.
SHOTS ?= $(CURDIR)/bin/screenshots
screenshots: build $(UI)/node_modules/.package-lock.json
	cd $(BROWSER) && QUORATE_BIN=$(CURDIR)/$(BIN) $(GO) test -count=1 -screenshots $(SHOTS)

# Time until lists are usable at 10,000 topics and 1,000 groups, and broker load per viewer.
bench-console: build
	cd $(BROWSER) && QUORATE_BIN=$(CURDIR)/$(BIN) $(GO) test -run '^$$' -bench . -benchtime 1x

# The console and the status page in headless Chromium. axe comes from node_modules.
browser: build deps $(UI)/node_modules/.package-lock.json
	@sh .ci/skipped browser
	cd $(BROWSER) && QUORATE_BIN=$(CURDIR)/$(BIN) $(GO) test $(TESTFLAGS) -count=1 -parallel 3 -timeout 10m ./...

# Unchanged Go and Java clients and mqadmin against the binary.
# QUORATE_COMPAT=full adds slow variants.
compat: build deps-full
	@sh .ci/skipped java
	cd $(COMPAT) && QUORATE_BIN=$(CURDIR)/$(BIN) $(GO) test $(TESTFLAGS) -vet=off -count=1 -parallel 5 -timeout 30m .

# kill -9, SIGSTOP, full disks and failing writes against the binary; needs root. Tests that call t.Parallel wait more than they work.
# Its end says for how long each fault kept producers waiting: go test shows that of tests that pass only in their own directory.
# With QUORATE_CHAOS=full a master is frozen for a minute.
chaos: build deps-full
	@sh .ci/skipped chaos
	cd test/chaos && QUORATE_BIN=$(CURDIR)/$(BIN) $(GO) test $(TESTFLAGS) -vet=off -tags chaos -count=1 -parallel 6 -timeout 20m

# The S3 back end against SeaweedFS on the loopback.
s3: deps-full
	@sh .ci/skipped s3
	$(GO) test $(TESTFLAGS) -tags s3 -count=1 -timeout 10m ./test/seaweed

# docs/development/testing/cases.md at the size of the reports; takes long, and needs some GB of disk.
cases-full:
	QUORATE_CASES=full $(GO) test -count=1 -timeout 120m -run 'TestCase' ./internal/store ./internal/broker ./internal/remoting ./internal/namesrv

# Every interleaving of three epochs under the rules of elections and sync-state sets, instead of two; takes a minute and 2 GB of memory.
model-full:
	QUORATE_MODEL=full $(GO) test -count=1 -timeout 60m -run TestModelExhaustsOurRules -v ./internal/controller/replicas

bench: build
	cd $(PEERS) && QUORATE_BIN=$(CURDIR)/$(BIN) $(GO) run . $(or $(BENCH),all)

# Outages as default Java and Go clients see them; needs root. Example: FAILOVER='-setup direct -rounds 2 -faults kill,stop'.
bench-failover: build
	cd $(COMPAT)/failover && $(GO) test -tags failover -count=1 -run TestDownloadRocketMQ
	cd $(COMPAT)/failover && QUORATE_BIN=$(CURDIR)/$(BIN) $(GO) test -tags failover -exec 'unshare --net' -count=1 -timeout 0 -v -run TestFailover $(FAILOVER)

# Two replica groups under mixed load and faults must lose and leak nothing; needs root. See docs/development/testing.md.
.PHONY: soak
SOAK ?= 30m
SOAK_FAULT_INTERVAL ?= 1m
soak: build
	rm -rf bin/soak && mkdir -p bin/soak && cp $(BIN) bin/soak/quorate
	cd $(COMPAT)/failover && QUORATE_BIN=$(CURDIR)/bin/soak/quorate $(GO) test -tags failover -exec 'unshare --net' -count=1 -timeout 0 -v \
		-run TestSoak -soak $(SOAK) -fault-interval $(SOAK_FAULT_INTERVAL) -logs $(CURDIR)/bin/soak

# These two update docs/development/benchmarks.json, which `make gen` renders. BENCH adds flags and selects workloads.
.PHONY: bench-ceiling
bench-ceiling: build
	cd $(PEERS) && QUORATE_BIN=$(CURDIR)/$(BIN) $(GO) run . -baseline '$(abspath $(BASELINE))' -passes 11 -d 500ms -results ../../docs/development/benchmarks.json $(BENCH)

bench-peers: build
	cd $(PEERS) && QUORATE_BIN=$(CURDIR)/$(BIN) $(GO) run . -peers -passes 3 -d 1s -results ../../docs/development/benchmarks.json $(BENCH)

STORE_FILES := docs/development/formats/store-directories.md

gen: test-binary
	$(UPDATE) docs/request-codes.md $(GO) run ./internal/gen/requestcodes
	$(UPDATE) $(STORE_FILES) $(GO) run ./internal/gen/storefiles $(STORE_FILES)
	$(UPDATE) docs/cli.md $(TEST_BIN) cli-reference
	$(UPDATE) docs/configuration.md $(TEST_BIN) config reference
	$(UPDATE) docs/resources.schema.json $(TEST_BIN) cluster export --schema
	cd $(PEERS) && $(GO) run ./results/gen
	$(UPDATE) deploy/helm/quorate/files/alerts.yaml cat deploy/monitoring/alerts.yaml

check-gen: gen
	cd $(PEERS) && $(GO) test -count=1 ./results
	git diff --exit-code -- docs/request-codes.md $(STORE_FILES) docs/cli.md docs/configuration.md docs/resources.schema.json docs/development/benchmarks.md docs/development/benchmarks*.svg deploy/helm/quorate/files

fix:
	$(LINT) fmt
	$(GO) mod tidy
	cd $(COMPAT) && $(GO) mod tidy
	cd $(PEERS) && $(GO) mod tidy
	cd $(BROWSER) && $(GO) mod tidy
	cd examples/go && $(GO) mod tidy
	cd tools/image && $(GO) mod tidy
	$(MAKE) gen

# Each installs by name what the machine lacks for one tier.
deps:
	sh .ci/deps
deps-full:
	sh .ci/deps full
deps-release:
	sh .ci/deps release

# The gate has three tiers: `make ci` before a push, `make full` for a finished feature and `make release` for a release. Each
# contains the one before it. .ci/stages runs the targets after "+" in the background, and skips those that have passed with
# the same files. The first phase rewrites generated files, so nothing that reads them runs beside it. Fuzzing is left out
# because its result depends on chance; `test-all` runs the seeds of all fuzz targets. `test` follows it, so that it finds its
# results in the cache.
CI_PHASES   := 'check-console build check-gen + lint-build' lint 'test-all test smoke + race-core-build' race-core
FULL_PHASES := $(CI_PHASES) 'upgrade chaos compat + race-build' race
ci:      PHASES = deps $(CI_PHASES)
full:    PHASES = deps-full $(FULL_PHASES)
release: PHASES = deps-release $(FULL_PHASES) 'browser s3 + dist' 'deploy-test + race-full-build' 'race-full mutants seeds'
ALWAYS := deps deps-full deps-release build dist
# The output of `ci` names every package, as passed or as cached.
ci: ALWAYS += test-all race-core
READS_MARKDOWN := test test-all check-gen compat deploy-test
# A pass counts only for the same settings. They include make's own, because every target "passes" under -n or -i.
ci full release: export SETTINGS = $(firstword -$(MAKEFLAGS)) $(sort $(filter-out FRESH=%,$(MAKEOVERRIDES))) $(TESTFLAGS) $(VERSION) \
	$(RACE_SIZE) seed=$(QUORATE_SEED) cases=$(QUORATE_CASES) chaos=$(QUORATE_CHAOS) compat=$(QUORATE_COMPAT) model=$(QUORATE_MODEL) \
	delete=$(QUORATE_DELETE_FOR)
ci full release: export CI := 1
# One cluster under systemd and one on Kubernetes. `make long` runs the others.
release: export DEPLOY_SKIP := UnderLoad|Standby|SecuredRestore|VirtualIP|Helm3|ChartUses|ChartShrinks|ChartRefuses
# One architecture per system: each further one costs over a CPU-minute on a cold cache.
release: export PLATFORMS = linux/$(shell $(GO) env GOHOSTARCH) darwin/arm64 windows/amd64
release: export LIFETIMES := 2000
release: export QUORATE_DELETE_FOR := 10m
ci full release:
	@MAKE="$(MAKE)" GO="$(GO)" ALWAYS="$(ALWAYS)" READS_MARKDOWN="$(READS_MARKDOWN)" sh .ci/stages $(PHASES)
