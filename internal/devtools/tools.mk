# The targets that run one tool, which prints its own report. Included by the Makefile, after tiers.mk.

.PHONY: kernels matrix sweep sweep-hunt sweep-orders soak mutants fuzz bench

kernels: ## run tests on Debian's 5.10, 6.1, 6.12, arm64 and armhf kernels in QEMU: up to 35 minutes (KERNELFLAGS=-h)
	@$(GO) run ./e2e/internal/kernels $(KERNELFLAGS)

# Without the commit in it, the program stays the same for as long as its code does, and so its records stay valid.
matrix: bin ## cross sites with events, beside the last release, as root: 35 minutes, and more the first time (SEED, CELLS, MATRIXFLAGS=-h)
	$(NEED_ROOT)
	@$(GO) build -buildvcs=false -o bin/earshot-matrix ./cmd/earshot
	@$(GO) run ./e2e/matrix -bin bin/earshot-matrix -seed $(SEED) $(MATRIXFLAGS) $(CELLS)

BURSTS ?= 2000
sweep: MINUTES ?= 0
sweep: ## hunt with BURSTS=2000 bursts of random faults, and search orders, under a new seed; with SEEDS=200 or 41-60, run the simulated tests under these
ifeq ($(SEEDS)$(PACKAGES)$(findstring -run,$(TESTFLAGS)),)
	@$(MAKE) --no-print-directory --keep-going -j2 sweep-hunt sweep-orders \
	  MINUTES=$(MINUTES) SEED=$(if $(filter file,$(origin SEED)),$$(date +%s),$(SEED))
else
	@$(GO) run ./internal/devtools/seeded -sweep $(or $(SEEDS),200) $(or $(PACKAGES),$(BUBBLES)) -short $(TESTFLAGS)
endif

SWEEP = $(SIM) -vet=off -count=1 -timeout=0 -v -sim.minutes=$(or $(MINUTES),0)

sweep-hunt:
	@$(PICK) -seed $(SEED) -with TestHunt $(SWEEP) -sim.bursts=$(BURSTS) $(TESTFLAGS)

# It plays one cluster at a time, so a second thread would only spin.
sweep-orders:
	@GOMAXPROCS=1 $(PICK) -seed $(SEED) -with TestOrders $(SWEEP) -sim.orders $(TESTFLAGS)

HOURS ?= 100
soak: MINUTES ?= 60
soak: ## random faults: HOURS=100 simulated hours, then MINUTES=60 on the real kernel
	$(PICK) -seed $(SEED) -with TestSoak $(SIM) -count=1 -timeout=0 -v -sim.hours=$(HOURS)
	$(WITHTOOLS) $(GO) run ./e2e/nemesis -minutes $(MINUTES)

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

bench: ## measure start, idle agents, frames, requests, failover and moves: about an hour
	@$(GO) run ./e2e/bench
