# make demo and make test need Go, Linux and root, nothing else.

# sudo may not look where Go is.
GO      ?= $(shell command -v go || echo /usr/local/go/bin/go)
# The commit is recorded in the binary where there is one.
VCS     := $(shell git rev-parse --verify --quiet HEAD >/dev/null 2>&1 && echo auto || echo false)
TESTFLAGS ?=
# Pinned here and not a tool of go.mod, to which it would add 200 lines.
GOLANGCI := github.com/golangci/golangci-lint/v2/cmd/golangci-lint@v2.15.0

.PHONY: build install uninstall packages help test tests stories kernels demo bench soak lint clean

build: ## make bin/earshot (the default)
	$(GO) build -trimpath -buildvcs=$(VCS) -o bin/earshot ./cmd/earshot

PREFIX  ?= /usr/local
VERSION ?= $(shell git describe --tags --always 2>/dev/null || echo devel)
BINDIR   = $(DESTDIR)$(PREFIX)/bin
UNITDIR  = $(DESTDIR)$(PREFIX)/lib/systemd/system
SHARE    = $(DESTDIR)$(PREFIX)/share
# Debian has its own place for what packages give zsh.
ZSHDIR   = $(SHARE)/zsh/$(if $(DEBIAN),vendor-completions,site-functions)
# These run here, whatever the program is built for.
HERE     = env -u GOOS -u GOARCH -u GOARM CGO_ENABLED=0
# Without DESTDIR this machine's systemd is told.
SYSTEMD  = $(if $(DESTDIR),,$(wildcard /run/systemd/system))

install: ## install the program, its unit, manual pages and completion (PREFIX, DESTDIR)
	CGO_ENABLED=0 $(GO) build -trimpath -buildvcs=$(VCS) -ldflags='-s -w -buildid=' -o $(BINDIR)/earshot.new ./cmd/earshot
	mv $(BINDIR)/earshot.new $(BINDIR)/earshot
	mkdir -p $(UNITDIR) $(ZSHDIR) $(SHARE)/man/man5 $(SHARE)/man/man8 $(SHARE)/doc/earshot \
	  $(SHARE)/bash-completion/completions $(SHARE)/fish/vendor_completions.d
	sed 's,/usr/local/bin/,$(PREFIX)/bin/,' docs/earshot.service >$(UNITDIR)/earshot.service
	$(HERE) $(GO) run -trimpath ./cmd/manual bin/man $(VERSION)
	for page in bin/man/*.[58]; do gzip -9nc $$page >$(SHARE)/man/man$${page##*.}/$${page##*/}.gz || exit 1; done
	$(HERE) $(GO) build -trimpath -ldflags='-s -w -buildid=' -o bin/here/earshot ./cmd/earshot
	bin/here/earshot completion bash >$(SHARE)/bash-completion/completions/earshot
	bin/here/earshot completion zsh >$(ZSHDIR)/_earshot
	bin/here/earshot completion fish >$(SHARE)/fish/vendor_completions.d/earshot.fish
	cp docs/*.md docs/*.yaml docs/*.json cmd/earshot/package/copyright $(SHARE)/doc/earshot/
	gzip -9nc CHANGELOG.md >$(SHARE)/doc/earshot/CHANGELOG.md.gz
	$(if $(SYSTEMD),systemctl daemon-reload)

uninstall: ## remove what install brought; config, key and state stay
	$(if $(SYSTEMD),-systemctl disable --now earshot)
	$(if $(DESTDIR),,-$(BINDIR)/earshot flush)
	rm -rf $(BINDIR)/earshot $(UNITDIR)/earshot.service $(SHARE)/doc/earshot $(ZSHDIR)/_earshot \
	  $(SHARE)/man/man5/earshot.yaml.5.gz $(SHARE)/man/man8/earshot.8.gz $(SHARE)/man/man8/earshot-*.8.gz \
	  $(SHARE)/bash-completion/completions/earshot $(SHARE)/fish/vendor_completions.d/earshot.fish

packages: ## build deb and rpm packages for amd64, arm64 and armhf (VERSION)
	cmd/earshot/package/build $(VERSION)

help: ## list the targets
	@sed -n 's/^\([a-z]*\):.* ## \(.*\)/\1	\2/p' $(MAKEFILE_LIST) | expand -t 10

test: ## run all tests but the long end-to-end ones: 10 to 20 minutes
	@unformatted=$$(gofmt -l cmd coordinator e2e hashmode internal nft raftstore); \
	  test -z "$$unformatted" || { echo "run gofmt -w on:" $$unformatted >&2; exit 1; }
	$(GO) vet -tags kernels ./...
	@$(GO) run ./e2e/withtools $(MAKE) --no-print-directory tests

tests: # many of the first ones wait for each other's elections and leases
	$(GO) test -count=1 -parallel 8 -timeout 20m $(TESTFLAGS) $$($(GO) list ./... | grep -v /e2e)
	$(GO) test -count=1 -p 1 -parallel 4 -timeout 20m -short $(TESTFLAGS) ./e2e/...

stories: ## run all end-to-end tests: half an hour, on a machine that does nothing else
	@$(GO) run ./e2e/withtools -long $(GO) test -count=1 -p 1 -timeout 90m $(TESTFLAGS) ./e2e/...

demo: ## show three nodes and a client on this machine: under a minute
	@$(GO) run ./e2e/demo

bench: ## measure start, idle agents, frames, requests, failover and moves: most of an hour
	@$(GO) run ./e2e/bench

kernels: ## run tests on Debian's 5.10, 6.1, 6.12 and an arm64 kernel in QEMU: up to 20 minutes (KERNELFLAGS=-h)
	@$(GO) run ./e2e/internal/kernels $(KERNELFLAGS)

HOURS   ?= 100
MINUTES ?= 60
soak: ## random faults: HOURS=100 simulated hours, then MINUTES=60 on the real kernel
	$(GO) test -count=1 -timeout 0 -v ./coordinator/sim -run Soak -sim.hours=$(HOURS)
	$(GO) run ./e2e/nemesis -minutes $(MINUTES)

lint: ## run the linter
	$(GO) run $(GOLANGCI) run

clean: ## remove bin/
	rm -rf bin
