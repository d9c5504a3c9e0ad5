// Package machines tests Earshot as an administrator runs it: from the deb, on Debian machines with systemd as
// process 1, nginx, a network manager and a firewall. Run it as root with `make machines`.
//
// A machine is an overlay of a cached Debian root, in namespaces of its own. It shares the host's kernel, so it
// has no udev, loads no modules, and can set only the sysctls below net. A power cut loses nothing that was written.
//
// # Running
//
// The deb is the working tree's. The tests cover installation, boots, shutdowns, upgrades, network managers, firewalls
// and the manual's guides, at the default lease. The host needs cgroup2 and overlayfs. CPUWeight has no effect in a
// machine. All agents compete at the highest priority, so too many labs take each other's leases away: lower
// E2E_PARALLEL on a slow host. Keep the host idle.
//
// The first run builds two roots with mmdebstrap, which takes some minutes and 800 MB in ~/.cache/earshot/machines. A
// change of e2e/machines/root.sh gives new ones. Delete them to get Debian's newest packages.
//
// `Options{Docker: true}` gives Debian 13 with its docker.io and compose, and an image `server` with nginx and dnsmasq.
// That layer is built when all tests run, or `-run` contains Docker. Likewise Firewalld fetches the firewalld of Debian
// testing. Beside EARSHOT_DEB, EARSHOT_BIN=/absolute/path replaces the package's program, which saves building a
// package.
//
//	sudo make machines TESTFLAGS='-run TestOneNodeStops/2_nodes/joined'   # one lab; a further /STEP selects a step
//	sudo go test -tags machines ./e2e/machines -v -run Rolling -rounds 1  # shows each command
//	sudo make machines EARSHOT_DEB=bin/earshot_1.0.0_amd64.deb            # tests that package instead
//	sudo make machines EARSHOT_DEBIAN=trixie                              # all machines get this release
//
// # Writing a test
//
// A failed test prints each machine's journal. It counts a connection as failed if it was refused, reset or had no
// answer in 2.5 s, and as late if it needed a second SYN. Downloads are cut, and long-lived connections broken.
//
// A cluster from `init` and `join` has its services only in the log, so it differs from one that is set up by files.
// Test a promise of the manual on both (onBothKinds), and let related cases share a lab (Lab.Step).
//
// Methods end the test if they fail, except those that return an error.
package machines
