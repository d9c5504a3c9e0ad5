// Package packages tests Earshot as an administrator installs it: from the deb, from the rpm's files,
// by make install and as a container, each on fresh Debian machines. Run it as root with
// `go test ./e2e/packages`.
//
// debootstrap makes Debian in a folder. DEBIAN_ROOT names one that is there already, which saves
// minutes. The container's test needs podman in it. A stand-in for systemctl starts what the unit says. The rest of the unit is not tested.
// DEBIAN_BUILD names a folder whose source/ is a git repository with packages 1.0.0 and 1.0.1 in bin/.
package packages
