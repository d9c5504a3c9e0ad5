// Package machines tests Earshot as an administrator runs it: from the deb, on Debian machines with systemd as
// process 1, nginx, a network manager and a firewall. Run it as root with `make machines`.
//
// A machine is an overlay of a cached Debian root, in namespaces of its own. It shares the host's kernel, so it
// has no udev, loads no modules, and can set only the sysctls below net. A power cut loses nothing that was written.
//
// Methods end the test if they fail, except those that return an error.
package machines
