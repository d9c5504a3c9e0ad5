# The test tiers, included by the Makefile. A test's package decides its tier, unless the test has a mark: see
# "Which tier runs a test" in docs/internals/contributing.md.

TESTFLAGS ?=
SEED      ?= 1
LOGS      ?= bin/test-logs
# How many places the end-to-end tests share. A lab that mostly waits takes one, and a busy one three.
E2E_PARALLEL ?= $(if $(filter 1 2,$(shell nproc)),6,8)

# Tools

RUN       = internal/devtools/run-steps $(LOGS)/$@
# run-steps sets LOG. A test that calls make must not inherit its --jobs.
REPORT    = MAKEFLAGS= bin/gotestsum --jsonfile=$(LOG).$@.json --format=pkgname-and-test-fails --format-icons=text \
              --format-hide-empty-pkg --ignore-non-json-output-lines --raw-command --
# picktests is go test for the tests with or without a mark. With a seed, that decides all in a synctest bubble.
PICK      = $(GO) run ./internal/devtools/picktests
# Of a schedule that repeats on several clusters, the seed picks one.
PICK_ONE_REPEAT = env SIMSWEEP=$(SEED) $(PICK) -seed $(SEED)
WITHTOOLS = $(GO) run ./e2e/withtools
NEED_ROOT = @test "$$(id -u)" = 0 || { echo "make $@ needs root: run it with sudo, or run make test" >&2; exit 1; }

JSON  = -json -vet=off
FULL  = $(JSON) -count=1
SHORT = $(JSON) -count=1 -short

bin/gotestsum: go.mod | bin
	@$(GO) build -o $@ gotest.tools/gotestsum && touch $@

# Packages

SIM     = earshot/coordinator/sim
NOT_E2E = $(shell $(GO) list ./... | grep -v /e2e)
# The unit tier leaves out what needs the kernel (it imports nfttest), Git's history, or minutes of CPU time,
# and the tools whose tests build programs.
UNIT    = $(shell $(GO) list -f '{{.ImportPath}} {{.TestImports}} {{.XTestImports}}' ./... | \
            grep -Ev '/nfttest|^earshot/(e2e|coordinator/sim|internal/devtools/(release|mutants|seeded))[ /]' | cut -d' ' -f1)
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

# Tiers. Each step is a target further down. Steps within one pair of quotes run at the same time.

TIERS = test check unit integration race stories machines ci-cpu ci-labs ci-machines
.PHONY: tests $(TIERS) ci-race-build
$(TIERS): bin/gotestsum

# The steps of make test, whose recipe is in the Makefile. Those with a seed share what they compile, so they take turns.
TEST_STEPS = 'quick-plain quick-bubbles' 'smoke-sim $(if $(filter 0,$(shell id -u)),smoke-labs,no-labs)'
# These need only CPU time. A simulation uses one core, so it runs in shards.
CPU_STEPS  = sim-shard-1 sim-shard-2 slow-bubbles slow-plain short-hunt short-orders

# Both spellings work.
tests: test

check: ## run what is cheap and often fails: gofmt, vet, the linter, the exported names, the lists of mutants
	@$(RUN) 'exported-names mutant-lists lint'

unit: ## run the unit tests alone
	@$(RUN) 'unit-bubbles unit-plain'

# The labs have real leases, so nothing runs beside them at their priority.
integration: ## run the short tests of kernel, clusters and releases, as root
	$(NEED_ROOT)
	@$(WITHTOOLS) $(RUN) '$(CPU_STEPS) kernel-and-tools' short-labs

race: ## run the unit tier and a cluster of agents under the race detector, as root; needs gcc
	$(NEED_ROOT)
	@$(WITHTOOLS) $(RUN) race-unit race-labs

stories: ## run the long tests, which CI skips or shortens: 70 minutes, on an idle machine
	$(NEED_ROOT)
	@$(WITHTOOLS) -long $(RUN) alone-labs 'long-bubbles long-plain long-labs'

machines: ## run the deb on Debian machines with systemd, as root: up to 45 minutes
	$(NEED_ROOT)
	@$(RUN) all-machines

ci-cpu: ## for CI: the part of make integration that needs only CPU time
	@$(RUN) '$(CPU_STEPS)'

ci-labs: ## for CI: the rest of make integration, and make race
	$(NEED_ROOT)
	@$(WITHTOOLS) $(RUN) kernel-and-tools short-labs race-unit race-labs

ci-machines: ## for CI: the smoke tests of make machines
	$(NEED_ROOT)
	@$(RUN) smoke-machines

ci-race-build: ## for CI: fill Go's cache for make race, and link nothing
	@CGO_ENABLED=1 $(GO) list -race -export -test -deps $(UNIT_RACE) >/dev/null

# Steps. Most tests wait for elections and leases, so more of them run at a time than there are cores.

quick-plain:   ; $(REPORT) $(PICK) -without testenv.Slow $(UNIT_PLAIN) $(SHORT) -p=2 -parallel=8 -timeout=1h $(TESTFLAGS)
quick-bubbles: ; $(REPORT) $(PICK_ONE_REPEAT) -without testenv.Slow $(UNIT_BUBBLES) $(SHORT) -parallel=8 -timeout=1h $(TESTFLAGS)
smoke-sim:     ; $(REPORT) $(PICK_ONE_REPEAT) -with testenv.Smoke $(SIM) $(SHORT) -timeout=1h $(TESTFLAGS)
no-labs:       ; echo "Left out: a drain and a failover on the real kernel. They need root: sudo make test"
# The long lease is for a busy machine, and with EARSHOT_BIN no release is built.
smoke-labs:
	$(GO) build -buildvcs=false -o bin/earshot ./cmd/earshot
	EARSHOT_BIN="$(CURDIR)/bin/earshot" $(REPORT) $(PICK) -with testenv.Smoke ./e2e $(SHORT) $(TESTFLAGS) -lease=3s

exported-names: ; $(REPORT) $(GO) test ./internal/devtools/release $(SHORT)
mutant-lists:   ; $(REPORT) $(PICK) -with TestTheListsMatchTheCode ./internal/devtools/mutants $(FULL)

unit-bubbles: ; $(REPORT) $(GO) run ./internal/devtools/seeded -seed $(SEED) $(UNIT_BUBBLES) $(JSON) -p=2 -parallel=32 -timeout=10m $(TESTFLAGS)
unit-plain:   ; $(REPORT) $(GO) test $(UNIT_PLAIN) $(JSON) -short -p=3 -parallel=32 -timeout=10m $(TESTFLAGS)

sim-shard-%:      ; $(REPORT) $(PICK_ONE_REPEAT) -shard $*/2 -without testenv.Smoke $(SIM) $(SHORT) -timeout=1h $(TESTFLAGS)
slow-bubbles:     ; $(REPORT) $(PICK_ONE_REPEAT) -with testenv.Slow $(UNIT_BUBBLES) $(SHORT) -timeout=1h $(TESTFLAGS)
slow-plain:       ; $(REPORT) $(PICK) -with testenv.Slow $(UNIT_PLAIN) $(SHORT) -timeout=1h $(TESTFLAGS)
short-hunt:       ; $(REPORT) $(PICK) -seed $(SEED) -with TestHunt $(SIM) $(SHORT) -timeout=1h $(TESTFLAGS) -sim.bursts=40
short-orders:     ; $(REPORT) $(PICK) -seed $(SEED) -with TestOrders $(SIM) $(SHORT) -timeout=1h $(TESTFLAGS) -sim.orders
kernel-and-tools: ; $(REPORT) $(GO) test $(KERNEL_AND_TOOLS) $(SHORT) -p=3 -parallel=8 -timeout=15m $(TESTFLAGS)
short-labs:       ; $(REPORT) $(GO) test ./e2e/... $(SHORT) -p=1 -parallel=$(E2E_PARALLEL) -timeout=30m $(TESTFLAGS)

race-unit:
	CGO_ENABLED=1 GORACE=atexit_sleep_ms=0 SIMSWEEP=$(SEED) \
	  $(REPORT) $(PICK) -without testenv.Slow $(UNIT_RACE) $(SHORT) -race -p=3 -parallel=8 -timeout=15m $(TESTFLAGS)
# The lab fails a test if an agent reports a data race.
race-labs:
	CGO_ENABLED=1 $(GO) build -race -buildvcs=false -o bin/earshot-race ./cmd/earshot
	EARSHOT_BIN="$(CURDIR)/bin/earshot-race" GORACE=atexit_sleep_ms=0 $(REPORT) $(PICK) -with testenv.Race ./e2e $(FULL)

alone-labs:   ; $(REPORT) $(PICK) -with aloneTest ./e2e $(FULL) -timeout=1h $(TESTFLAGS)
long-bubbles: ; $(REPORT) nice -n 19 $(PICK) -long -seed $(SEED) $(BUBBLES) $(FULL) -timeout=2h $(TESTFLAGS)
long-plain:   ; $(REPORT) nice -n 19 $(PICK) -long $(filter-out $(BUBBLES),$(NOT_E2E)) $(FULL) -timeout=2h $(TESTFLAGS)
# Long labs wait more than short ones, so they have more places.
long-labs:    ; $(REPORT) $(PICK) -long -without aloneTest ./e2e/... $(FULL) -p=1 -parallel=$$(($(E2E_PARALLEL) * 5 / 3)) -timeout=2h $(TESTFLAGS)

# Labs with systemd are heavier, so half as many run at a time.
MACHINES = ./e2e/machines -tags=machines $(FULL) -parallel=$$((($(E2E_PARALLEL) + 1) / 2)) -timeout=2h
all-machines:   ; $(REPORT) $(GO) test $(MACHINES) $(TESTFLAGS)
smoke-machines: ; $(REPORT) $(PICK) -with testenv.Smoke $(MACHINES) $(TESTFLAGS)
