// Package packages tests the files in the deb and the rpm, and runs the container on fresh Debian machines. Run it
// as root with `go test ./e2e/packages`. Package machines installs, upgrades and removes the packages.
//
// debootstrap makes Debian in a folder. DEBIAN_ROOT names one with podman that is there already, which saves
// minutes. DEBIAN_BUILD names a folder whose source/ is a git repository with the packages 1.0.0 in bin/.
package packages
