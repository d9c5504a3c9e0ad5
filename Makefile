# make test needs Go and Linux, and make demo also root. make help lists all targets.
# See docs/internals/contributing.md.

# sudo may not look where Go is.
GO      ?= $(shell command -v go || echo /usr/local/go/bin/go)
# The commit is recorded in the binary where there is one.
VCS     := $(shell git rev-parse --verify --quiet HEAD >/dev/null 2>&1 && echo auto || echo false)
# Pinned here and not a tool of go.mod, to which it would add 200 lines.
GOLANGCI := github.com/golangci/golangci-lint/v2/cmd/golangci-lint@v2.16.0

# All targets compile as the packages do, so they share Go's cache, also between checkouts. Only make build needs DWARF.
export CGO_ENABLED ?= $(if $(filter -race,$(TESTFLAGS)),1,0)
export GOFLAGS := -trimpath -gcflags=all=-dwarf=false $(shell GOTOOLCHAIN=local $(GO) env GOFLAGS 2>/dev/null)

.PHONY: build test demo lint help clean bin install uninstall packages

build: bin ## make bin/earshot (the default)
	$(GO) build -gcflags=all= -buildvcs=$(VCS) -o bin/earshot ./cmd/earshot

test: ## run the unit tests and the main schedules of the simulation; as root also a drain and a failover: 3 minutes
	@$(RUN) $(TEST_STEPS)

demo: ## show three nodes and a client on this machine: under a minute
	@$(GO) run ./e2e/demo

lint: ## run the linter
	$(GO) run $(GOLANGCI) run

help: ## list the targets
	@sed -n 's/^\([a-z-]*\):.* ## \(.*\)/\1	\2/p' $(MAKEFILE_LIST) | expand -t 15

clean: ## remove bin/
	rm -rf bin

# Also under sudo, the directories belong to the checkout's owner, who can then replace root's files in them.
bin:
	@mkdir -p bin/man bin/here bin/test-logs
	@test "$$(id -u)" != 0 || chown -Rf --reference=. bin || true

PREFIX  ?= /usr/local
VERSION ?= $(shell cmd/earshot/package/version "$$(git describe --tags --always 2>/dev/null || echo devel)")
BINDIR   = $(DESTDIR)$(PREFIX)/bin
UNITDIR  = $(DESTDIR)$(PREFIX)/lib/systemd/system
SHARE    = $(DESTDIR)$(PREFIX)/share
# Debian has its own place for what packages give zsh.
ZSHDIR   = $(SHARE)/zsh/$(if $(DEBIAN),vendor-completions,site-functions)
# These run here, whatever the program is built for.
HERE     = env -u GOOS -u GOARCH -u GOARM CGO_ENABLED=0
# Without DESTDIR this machine's systemd is told.
SYSTEMD  = $(if $(DESTDIR),,$(wildcard /run/systemd/system))

install: bin ## install the program, its unit, manual pages and completion (PREFIX, DESTDIR)
	CGO_ENABLED=0 $(GO) build -trimpath -buildvcs=$(VCS) -ldflags='-s -w -buildid=' -o $(BINDIR)/earshot.new ./cmd/earshot
	mv $(BINDIR)/earshot.new $(BINDIR)/earshot
	mkdir -p $(UNITDIR) $(ZSHDIR) $(SHARE)/man/man5 $(SHARE)/man/man8 $(SHARE)/doc/earshot \
	  $(SHARE)/bash-completion/completions $(SHARE)/fish/vendor_completions.d
	sed 's,/usr/local/bin/,$(PREFIX)/bin/,' docs/earshot.service >$(UNITDIR)/earshot.service
	$(HERE) $(GO) build -trimpath -buildvcs=false -tags manual -ldflags='-s -w -buildid=' -o bin/here/earshot ./cmd/earshot
	rm -f bin/man/*
	bin/here/earshot manual bin/man docs/config.md $(VERSION)
	for page in bin/man/*.[58]; do gzip -9nc $$page >$(SHARE)/man/man$${page##*.}/$${page##*/}.gz || exit 1; done
	bin/here/earshot completion bash >$(SHARE)/bash-completion/completions/earshot
	bin/here/earshot completion zsh >$(ZSHDIR)/_earshot
	bin/here/earshot completion fish >$(SHARE)/fish/vendor_completions.d/earshot.fish
	rm -f $(SHARE)/doc/earshot/*.md
	cmd/earshot/package/pages $(SHARE)/doc/earshot
	GO=$(GO) cmd/earshot/package/notices >$(SHARE)/doc/earshot/copyright
	$(if $(SYSTEMD),systemctl daemon-reload)

uninstall: ## remove what install brought; config, key and state stay
	$(if $(SYSTEMD),-systemctl disable --now earshot)
	$(if $(SYSTEMD),rm -f /run/systemd/system/earshot.service.d/50-earshot-servers.conf)
	$(if $(DESTDIR),,-$(BINDIR)/earshot flush)
	rm -rf $(BINDIR)/earshot $(UNITDIR)/earshot.service $(SHARE)/doc/earshot $(ZSHDIR)/_earshot \
	  $(SHARE)/man/man5/earshot.yaml.5.gz $(SHARE)/man/man8/earshot.8.gz $(SHARE)/man/man8/earshot-*.8.gz \
	  $(SHARE)/bash-completion/completions/earshot $(SHARE)/fish/vendor_completions.d/earshot.fish

packages: bin ## build deb and rpm packages for amd64, arm64 and armhf (VERSION, ARCHS)
	cmd/earshot/package/build $(VERSION) $(ARCHS)

include internal/devtools/tiers.mk internal/devtools/tools.mk
