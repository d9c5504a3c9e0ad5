# The test tiers, included by the Makefile. A test's package decides its tier, unless the test has a mark: see
# internal/devtools/testenv/marks.go, and "Which tier runs a test" in docs/internals/contributing.md.

.PHONY: tests check unit integration race stories machines
.PHONY: ci-tools ci-cpu ci-labs ci-race-build ci-machines

# Settings

TESTFLAGS ?=
SEED      ?= 1
LOGS      ?= bin/test-logs
# How many places the end-to-end tests share. A lab that mostly waits takes one, and a busy one three.
E2E_PARALLEL ?= $(if $(filter 1 2,$(shell nproc)),6,8)

# Tools

# testrun runs all its steps, also after a failure, and ends with a summary. A step with & runs beside the next.
TESTRUN   = $(GO) run ./internal/devtools/testrun -log $(LOGS)/$@.json
# picktests is go test for the tests with or without a mark. Under seeded, the seed decides all in a synctest bubble.
PICK      = $(GO) run ./internal/devtools/picktests
SEEDED    = $(GO) run ./internal/devtools/seeded -seed $(SEED)
# Of a schedule that repeats on several clusters, the seed picks one.
PICK_ONE_REPEAT = SIMSWEEP=$(SEED) $(PICK) -seed $(SEED)
WITHTOOLS = $(GO) run ./e2e/withtools
NEED_ROOT = @test "$$(id -u)" = 0 || { echo "make $@ needs root: run it with sudo, or run make test" >&2; exit 1; }

# Flags of go test

JSON  = -json -vet=off
FULL  = $(JSON) -count=1
SHORT = $(JSON) -count=1 -short

# Packages

SIM     = earshot/coordinator/sim
NOT_E2E = $(shell $(GO) list ./... | grep -v /e2e)
# The unit tier leaves out what needs the kernel (it imports nfttest), Git's history, or minutes of CPU time,
# and the tools whose tests build programs.
UNIT    = $(shell $(GO) list -f '{{.ImportPath}} {{.TestImports}} {{.XTestImports}}' ./... | \
            grep -Ev '/nfttest|^earshot/(e2e|coordinator/sim|internal/devtools/(release|mutants|seeded|testrun))[ /]' | cut -d' ' -f1)
# These have tests in bubbles, which SEED decides. The program's own package is left out: its tests run it.
BUBBLES = $(shell $(GO) list -f '{{.ImportPath}} {{.Name}} {{.TestImports}} {{.XTestImports}}' ./... | \
            grep testing/synctest | grep -Ev '^[^ ]* main |^earshot/e2e' | cut -d' ' -f1)
# The race detector can find nothing in a package without goroutines, locks and servers, and makes its tests ten times slower.
# For that reason, the tests of the manual have the build tag !race.
CONCURRENCY = ^\s*go [a-z]|\.Go\b|AfterFunc|"(sync|net/http)["/]
CONCURRENT  = $(addprefix earshot/,$(shell grep -rlE --include='*.go' '$(CONCURRENCY)' cmd coordinator hashmode internal raftstore | xargs dirname))

UNIT_BUBBLES     = $(filter $(BUBBLES),$(UNIT))
UNIT_PLAIN       = $(filter-out $(BUBBLES),$(UNIT))
UNIT_RACE        = $(filter-out earshot/internal/devtools/%,$(filter $(CONCURRENT),$(UNIT)))
KERNEL_AND_TOOLS = $(filter-out $(UNIT) $(SIM) earshot/internal/devtools/release,$(NOT_E2E))

# Tiers

# The steps with a seed share what they compile, so one follows the other.
TEST_STEPS = \
  '$(PICK) -without testenv.Slow $(UNIT_PLAIN) $(SHORT) -p=2 -parallel=8 -timeout=1h $(TESTFLAGS) &' \
  '$(PICK_ONE_REPEAT) -without testenv.Slow $(UNIT_BUBBLES) $(SHORT) -parallel=8 -timeout=1h $(TESTFLAGS)' \
  '$(PICK_ONE_REPEAT) -with testenv.Smoke $(SIM) $(SHORT) -timeout=1h $(TESTFLAGS) &' \
  '$(if $(filter 0,$(shell id -u)),$(SMOKE_LABS),$(LEFT_OUT))'
# The long lease is for a busy machine, and with EARSHOT_BIN no release is built.
SMOKE_LABS = $(GO) build -buildvcs=false -o bin/earshot ./cmd/earshot && \
  EARSHOT_BIN="$(CURDIR)/bin/earshot" $(PICK) -with testenv.Smoke ./e2e $(SHORT) $(TESTFLAGS) -lease=3s
LEFT_OUT = echo "Left out: a drain and a failover on the real kernel. They need root: sudo make test"

tests: test

# The linter runs gofmt and vet, too.
check: ## run what is cheap and often fails: gofmt, vet, the linter, the exported names, the lists of mutants
	@$(TESTRUN) \
	  '$(GO) test ./internal/devtools/release $(SHORT) &' \
	  '$(PICK) -with TestTheListsMatchTheCode ./internal/devtools/mutants $(FULL) &' \
	  '$(GO) run $(GOLANGCI) run'

# Most tests wait for elections and leases, so more of them run at a time than there are cores.
unit: ## run the unit tests alone
	@$(TESTRUN) \
	  '$(SEEDED) $(UNIT_BUBBLES) $(JSON) -p=2 -parallel=32 -timeout=10m $(TESTFLAGS) &' \
	  '$(GO) test $(UNIT_PLAIN) $(JSON) -short -p=3 -parallel=32 -timeout=10m $(TESTFLAGS)'

# These need only CPU time. A simulation uses one core, so it runs in shards.
CPU_STEPS = \
  '$(PICK_ONE_REPEAT) -shard 1/2 -without testenv.Smoke $(SIM) $(SHORT) -timeout=1h $(TESTFLAGS) &' \
  '$(PICK_ONE_REPEAT) -shard 2/2 -without testenv.Smoke $(SIM) $(SHORT) -timeout=1h $(TESTFLAGS) &' \
  '$(PICK_ONE_REPEAT) -with testenv.Slow $(UNIT_BUBBLES) $(SHORT) -timeout=1h $(TESTFLAGS) &' \
  '$(PICK) -with testenv.Slow $(UNIT_PLAIN) $(SHORT) -timeout=1h $(TESTFLAGS) &' \
  '$(PICK) -seed $(SEED) -with TestHunt $(SIM) $(SHORT) -timeout=1h $(TESTFLAGS) -sim.bursts=40 &' \
  '$(PICK) -seed $(SEED) -with TestOrders $(SIM) $(SHORT) -timeout=1h $(TESTFLAGS) -sim.orders &'
# The end-to-end tests have real leases, so nothing runs beside them at their priority.
LAB_STEPS = \
  '$(GO) test $(KERNEL_AND_TOOLS) $(SHORT) -p=3 -parallel=8 -timeout=15m $(TESTFLAGS)' \
  '$(GO) test ./e2e/... $(SHORT) -p=1 -parallel=$(E2E_PARALLEL) -timeout=30m $(TESTFLAGS)'

integration: ## run the short tests of kernel, clusters and releases, as root
	$(NEED_ROOT)
	@$(WITHTOOLS) $(TESTRUN) $(CPU_STEPS) $(LAB_STEPS)

# The lab fails a test if an agent reports a data race.
race: ## run the unit tier and a cluster of agents under the race detector, as root; needs gcc
	$(NEED_ROOT)
	@$(WITHTOOLS) $(TESTRUN) \
	  'CGO_ENABLED=1 GORACE=atexit_sleep_ms=0 SIMSWEEP=$(SEED) $(PICK) -without testenv.Slow $(UNIT_RACE) $(SHORT) -race -p=3 -parallel=8 -timeout=15m $(TESTFLAGS)' \
	  'CGO_ENABLED=1 $(GO) build -race -buildvcs=false -o bin/earshot-race ./cmd/earshot' \
	  'EARSHOT_BIN="$(CURDIR)/bin/earshot-race" GORACE=atexit_sleep_ms=0 $(PICK) -with testenv.Race ./e2e $(FULL)'

# Long labs wait more than short ones, so they have more places. The tests that need an idle machine run before all else.
stories: PLACES = $(shell echo $$(( $(E2E_PARALLEL) * 5 / 3 )))
stories: ## run the long tests, which CI skips or shortens: 70 minutes, on an idle machine
	$(NEED_ROOT)
	@$(WITHTOOLS) -long $(TESTRUN) \
	  '$(PICK) -with aloneTest ./e2e $(FULL) -timeout=1h $(TESTFLAGS)' \
	  'nice -n 19 $(PICK) -long -seed $(SEED) $(BUBBLES) $(FULL) -timeout=2h $(TESTFLAGS) &' \
	  'nice -n 19 $(PICK) -long $(filter-out $(BUBBLES),$(NOT_E2E)) $(FULL) -timeout=2h $(TESTFLAGS) &' \
	  '$(PICK) -long -without aloneTest ./e2e/... $(FULL) -p=1 -parallel=$(PLACES) -timeout=2h $(TESTFLAGS)'

# Labs with systemd are heavier, so half as many run at a time.
MACHINES = ./e2e/machines -tags=machines $(FULL) -parallel=$(shell echo $$(( ($(E2E_PARALLEL) + 1) / 2 ))) -timeout=2h

machines: ## run the deb on Debian machines with systemd, as root: up to 45 minutes
	$(NEED_ROOT)
	@$(TESTRUN) '$(GO) test $(MACHINES) $(TESTFLAGS)'

# The stages of .ci/run

ci-tools: bin ## for CI: build testrun and withtools
	$(GO) build -buildvcs=false -o bin/ ./internal/devtools/testrun ./e2e/withtools

ci-cpu: ## for CI: the part of make integration that needs only CPU time
	@$(TESTRUN) $(CPU_STEPS)

ci-labs: ## for CI: the rest of make integration
	@$(WITHTOOLS) $(TESTRUN) $(LAB_STEPS)

ci-race-build: ## for CI: fill Go's cache for make race, and link nothing
	CGO_ENABLED=1 $(GO) list -race -export -test -deps $(UNIT_RACE) >/dev/null

ci-machines: ## for CI: the smoke tests of make machines
	$(NEED_ROOT)
	@$(TESTRUN) '$(PICK) -with testenv.Smoke $(MACHINES) $(TESTFLAGS)'
