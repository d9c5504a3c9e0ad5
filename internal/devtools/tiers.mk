# Every tier runs all its steps, also after a failure, and ends with a summary. Its log stays in LOGS.
LOGS    ?= bin/test-logs
TESTRUN  = $(GO) run ./internal/devtools/testrun -log $(LOGS)/$@.json
GOTEST   = $(GO) test -json -vet=off
# How many places the end-to-end tests share. A lab that mostly waits takes one, and a busy one three.
E2E_PARALLEL ?= $(if $(filter 1 2,$(shell nproc)),6,8)
# Labs with systemd are heavier, so half as many run at a time.
HEAVY_PARALLEL = $(shell echo $$(( ($(E2E_PARALLEL) + 1) / 2 )))
# The unit tier leaves out what needs the kernel (it imports nfttest), Git's history, or minutes of CPU time,
# and the tools whose tests build programs.
UNIT     = $(shell $(GO) list -f '{{.ImportPath}} {{.TestImports}} {{.XTestImports}}' ./... | \
             grep -Ev '/nfttest|^earshot/(e2e|coordinator/sim|internal/devtools/(release|mutants|seeded|testrun))[ /]' | cut -d' ' -f1)
# These start no goroutine, and their long computations are ten times slower under the race detector.
PURE     = earshot/hashmode earshot/raftstore/cluster earshot/coordinator/plan earshot/cmd/earshot/importer
NOT_E2E  = $(shell $(GO) list ./... | grep -v /e2e)
# These have tests in bubbles, which SEED decides. The program's own package is left out: its tests run it.
BUBBLES  = $(shell $(GO) list -f '{{.ImportPath}} {{.Name}} {{.TestImports}} {{.XTestImports}}' ./... | \
             grep testing/synctest | grep -Ev '^[^ ]* main |^earshot/e2e' | cut -d' ' -f1)
SEED    ?= 1
SEEDED   = $(GO) run ./internal/devtools/seeded -seed $(SEED)
NEED_ROOT = @test "$$(id -u)" = 0 || { echo "make $@ needs root: run it with sudo, or run make test" >&2; exit 1; }

# Of the simulation, make test runs the schedules of the rules for leases and moves, and make integration the others.
MAIN_RULES = P[0-9]+\$$
# Each of these takes several seconds of CPU time, so make test leaves them to make integration, too.
SLOW_TESTS = APlannedAbsenceIsNoFailure ServingNeedsNoDisk AVoterFromASnapshotTakes LeaderEvensOutASkewedLoad NoDeathIsCommitted \
  AnUnknownWordGives ChangedConfigsGive WorkGrowsLinearly MovesOfASteadyLoadEnd
SLOW     = ^Test($(shell echo $(SLOW_TESTS) | tr ' ' '|'))
WITH_SLOW = $(addprefix earshot/,$(shell grep -rlE --include='*_test.go' '$(subst ^,^func ,$(SLOW))' . | xargs dirname | cut -c3- | sort -u))
# This runs the short tests of some packages. Of a schedule that repeats on several clusters, the seed picks one.
ONE_REPEAT = SIMSWEEP=$(SEED) $(SEEDED) $(1) -json -vet=off -count=1 -short -timeout=1h $(TESTFLAGS)
# A drain and a failover. The long lease is for a busy machine, and with EARSHOT_BIN no release is built.
MAIN_JOB = $(GO) build -buildvcs=false -o bin/earshot ./cmd/earshot && EARSHOT_BIN="$(CURDIR)/bin/earshot" $(GOTEST) -count=1 -short \
             -run "TestOutAndInBreakNoConnection|TestOthersTakeOverFromADeadNode" $(TESTFLAGS) ./e2e -lease=3s
LEFT_OUT = echo "Left out: a drain and a failover on the real kernel. They need root: sudo make test"

# The linter runs gofmt and vet, too.
check: ## run what is cheap and often fails: gofmt, vet, the linter, the exported names, the lists of mutants
	@$(TESTRUN) \
	  '$(GOTEST) -count=1 -short ./internal/devtools/release &' \
	  '$(GOTEST) -count=1 -run TestTheListsMatchTheCode ./internal/devtools/mutants &' \
	  '$(GO) run $(GOLANGCI) run'

# Most tests wait for elections and leases, so more of them run at a time than there are cores.
unit: ## run the unit tests alone
	@$(TESTRUN) \
	  '$(SEEDED) $(filter $(BUBBLES),$(UNIT)) -json -vet=off -p=2 -parallel=32 -timeout=10m $(TESTFLAGS) &' \
	  '$(GOTEST) -short -p 3 -parallel 32 -timeout 10m $(TESTFLAGS) $(filter-out $(BUBBLES),$(UNIT))'

tests: test

# These need only CPU time. A simulation uses one core, so it runs in parts.
CPU_STEPS = \
  '$(call ONE_REPEAT,earshot/coordinator/sim) -run="^TestA" -skip="$(MAIN_RULES)" &' \
  '$(call ONE_REPEAT,earshot/coordinator/sim) -skip="^TestA|$(MAIN_RULES)" &' \
  '$(call ONE_REPEAT,$(filter $(BUBBLES),$(WITH_SLOW))) -run="$(SLOW)" &' \
  '$(GOTEST) -count=1 -short -run="$(SLOW)" -timeout 1h $(TESTFLAGS) $(filter-out $(BUBBLES),$(WITH_SLOW)) &' \
  '$(SEEDED) earshot/coordinator/sim -json -vet=off -count=1 -short -run="^TestHunt\$$" -timeout=1h $(TESTFLAGS) -sim.bursts=40 &'
# The end-to-end tests have real leases, so nothing runs beside them at their priority.
LAB_STEPS = \
  '$(GOTEST) -count=1 -short -p 3 -parallel 8 -timeout 15m $(TESTFLAGS) $(filter-out $(UNIT) earshot/coordinator/sim earshot/internal/devtools/release,$(NOT_E2E))' \
  '$(GOTEST) -count=1 -short -p 1 -parallel $(E2E_PARALLEL) -timeout 30m $(TESTFLAGS) ./e2e/...'

integration: ## run the short tests of kernel, clusters and releases, as root
	$(NEED_ROOT)
	@$(GO) run ./e2e/withtools $(TESTRUN) $(CPU_STEPS) $(LAB_STEPS)

BURSTS ?= 2000
sweep: MINUTES ?= 0
sweep: ## hunt with BURSTS=2000 bursts of random faults under a new seed; with SEEDS=200 or 41-60, run the simulated tests under these
ifeq ($(SEEDS)$(PACKAGES)$(findstring -run,$(TESTFLAGS)),)
	@$(GO) run ./internal/devtools/seeded -seed $(if $(filter file,$(origin SEED)),$$(date +%s),$(SEED)) ./coordinator/sim \
	  -vet=off -count=1 -timeout=0 -v -run '^TestHunt$$' -sim.bursts=$(BURSTS) -sim.minutes=$(MINUTES) $(TESTFLAGS)
else
	@$(GO) run ./internal/devtools/seeded -sweep $(or $(SEEDS),200) $(or $(PACKAGES),$(BUBBLES)) -short $(TESTFLAGS)
endif

mutants: ## change the safety code in small ways, and list the changes that no test notices (PACKAGES, MUTANTFLAGS=-h)
	@$(GO) run ./internal/devtools/mutants $(MUTANTFLAGS) $(PACKAGES) $(PACKAGE)

# Go fuzzes one target at a time, so they share the time.
FUZZED = $(shell grep -roE --include='*_test.go' '^func Fuzz\w+' cmd coordinator hashmode internal nft raftstore | sed -E 's,/[^/]*:func ,:,' | sort)
fuzz: MINUTES ?= 10
fuzz: ## fuzz all parsers for MINUTES=10 in all
	@each=$$(awk 'BEGIN { print int($(MINUTES) * 60 / $(words $(FUZZED))) + 1 }'); failed=0; for target in $(FUZZED); do \
	  echo "== $$target"; \
	  $(GO) test -vet=off -run='^$$' -fuzz="^$${target#*:}\$$" -fuzztime=$${each}s -fuzzminimizetime=2s $(TESTFLAGS) ./$${target%:*} || failed=1; \
	done; exit $$failed

# The lab fails a test if an agent reports a data race.
race: ## run the unit tier and a cluster of agents under the race detector, as root; needs gcc
	$(NEED_ROOT)
	@$(GO) run ./e2e/withtools $(TESTRUN) \
	  'CGO_ENABLED=1 SIMSWEEP=$(SEED) $(GOTEST) -race -count=1 -short -skip="$(SLOW)" -p 3 -parallel 8 -timeout 15m $(TESTFLAGS) $(filter-out $(PURE),$(UNIT))' \
	  'CGO_ENABLED=1 $(GO) build -race -buildvcs=false -o bin/earshot-race ./cmd/earshot' \
	  'EARSHOT_BIN="$(CURDIR)/bin/earshot-race" GORACE=atexit_sleep_ms=0 $(GOTEST) -count=1 -run ChecksAtOnce ./e2e'

machines: ## run the deb on Debian machines with systemd, as root: up to 45 minutes
	$(NEED_ROOT)
	@$(TESTRUN) '$(GOTEST) -tags machines -count=1 -parallel $(HEAVY_PARALLEL) -timeout 2h $(TESTFLAGS) ./e2e/machines'

# This runs a go test on what -short skips or shortens in some packages: $(call ON_LONG,PACKAGES,COMMAND,FLAGS).
stories: ON_LONG = long=$$($(GO) run ./internal/devtools/picktests $(1)) && $(2) $$long $(3) $(TESTFLAGS)
# Long labs wait more than short ones, so they have more places.
stories: PLACES = $(shell echo $$(( $(E2E_PARALLEL) * 5 / 3 )))
# These need an idle machine, so they run before all else.
stories: ALONE = ^($(shell grep -hE '^func Test|^.aloneTest' e2e/*_test.go | grep -B1 '^.aloneTest' | grep -oE '\bTest\w+' | paste -sd '|'))\$$
stories: ## run the long tests, which CI skips or shortens: 70 minutes, on an idle machine
	$(NEED_ROOT)
	@$(GO) run ./e2e/withtools -long $(TESTRUN) \
	  '$(GOTEST) -count=1 -timeout 1h -run="$(ALONE)" $(TESTFLAGS) ./e2e' \
	  '$(call ON_LONG,$(BUBBLES),nice -n 19 $(SEEDED),-json -vet=off -count=1 -timeout=2h) &' \
	  '$(call ON_LONG,$(filter-out $(BUBBLES),$(NOT_E2E)),nice -n 19 $(GOTEST),-count=1 -timeout 2h) &' \
	  '$(call ON_LONG,./e2e/...,$(GOTEST),-count=1 -p 1 -parallel $(PLACES) -timeout 2h -skip="$(ALONE)")'

# Without the commit in it, the program stays the same for as long as its code does, and so its records stay valid.
matrix: bin ## cross sites with events, beside the last two releases, as root: 35 minutes, and more the first time (SEED, CELLS, MATRIXFLAGS=-h)
	$(NEED_ROOT)
	@$(GO) build -buildvcs=false -o bin/earshot-matrix ./cmd/earshot
	@$(GO) run ./e2e/matrix -bin bin/earshot-matrix -seed $(SEED) $(MATRIXFLAGS) $(CELLS)

bench: ## measure start, idle agents, frames, requests, failover and moves: over an hour
	@$(GO) run ./e2e/bench

kernels: ## run tests on Debian's 5.10, 6.1, 6.12, arm64 and armhf kernels in QEMU: up to 35 minutes (KERNELFLAGS=-h)
	@$(GO) run ./e2e/internal/kernels $(KERNELFLAGS)

HOURS   ?= 100
soak: MINUTES ?= 60
soak: ## random faults: HOURS=100 simulated hours, then MINUTES=60 on the real kernel
	$(SEEDED) ./coordinator/sim -count=1 -timeout=0 -v -run Soak -sim.hours=$(HOURS)
	$(GO) run ./e2e/withtools $(GO) run ./e2e/nemesis -minutes $(MINUTES)

# .ci/run takes make integration apart.
ci-cpu:
	@$(TESTRUN) $(CPU_STEPS)

ci-labs:
	@$(GO) run ./e2e/withtools $(TESTRUN) $(LAB_STEPS)

# This fills Go's cache for make race, and links nothing.
ci-race-build:
	CGO_ENABLED=1 $(GO) list -race -export -test -deps $(filter-out $(PURE),$(UNIT)) >/dev/null

ci-tools: bin
	$(GO) build -buildvcs=false -o bin/ ./internal/devtools/testrun ./e2e/withtools
