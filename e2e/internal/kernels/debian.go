package main

import (
	"context"
	"errors"
	"fmt"
	"os"
	"os/exec"
	"os/user"
	"path/filepath"
	"regexp"
	"strings"
)

// guestPackages are the programs of a guest. Each comes from the guest's own Debian release, because
// an old nft reads and prints rules differently from a new one.
func guestPackages() []string {
	return []string{"busybox", "dash", "iproute2", "kmod", "libcap2-bin", "netbase", "nftables"}
}

// download fetches the kernel, and the guest's programs with their libraries, into dir. It returns
// the package files. apt checks the signatures, and keeps all its state in dir.
func download(ctx context.Context, k kernel, source, dir string) ([]string, error) {
	if err := writeAptFiles(k, source, dir); err != nil {
		return nil, err
	}
	archives := filepath.Join(dir, "archives")
	apt := func(program string, args ...string) (string, error) {
		cmd := exec.CommandContext(ctx, program, append([]string{"-q", "-c", filepath.Join(dir, "apt.conf")}, args...)...)
		cmd.Dir = archives
		return output(cmd)
	}
	if _, err := apt("apt-get", "update", "--error-on=any"); err != nil {
		return nil, fmt.Errorf("%w\nhint: if %s does not have %s, name another mirror with -source", err, source, k.suite)
	}
	flavour := machineOf(k.arch).flavour
	meta, err := apt("apt-cache", "depends", "linux-image-"+flavour)
	if err != nil {
		return nil, err
	}
	image := regexp.MustCompile(`Depends: (linux-image-\S+)`).FindStringSubmatch(meta)
	if image == nil {
		return nil, fmt.Errorf("linux-image-%s of %s depends on no kernel:\n%s", flavour, k.suite, meta)
	}
	if _, err := apt("apt-get", append([]string{"install", "-y", "--download-only", "--no-install-recommends"}, guestPackages()...)...); err != nil {
		return nil, err
	}
	// Without its dependencies, which only build an initramfs.
	if _, err := apt("apt-get", "download", image[1]); err != nil {
		return nil, err
	}
	return filepath.Glob(filepath.Join(archives, "*.deb"))
}

// writeAptFiles describes a machine with one source and no installed package. The host's other apt
// settings, such as its proxy, stay in force.
func writeAptFiles(k kernel, source, dir string) error {
	me, err := user.Current()
	if err != nil {
		return err
	}
	for _, sub := range []string{"lists/partial", "archives/partial", "empty"} {
		if err := os.MkdirAll(filepath.Join(dir, sub), 0o755); err != nil {
			return err
		}
	}
	// The host's hooks would clean or refresh the host's own caches.
	conf := fmt.Sprintf(`#clear APT::Update::Pre-Invoke;
#clear APT::Update::Post-Invoke;
#clear APT::Update::Post-Invoke-Success;
#clear APT::Architectures;
#clear APT::Default-Release;
Dir::State "%[1]s";
Dir::State::status "%[1]s/status";
Dir::Cache "%[1]s";
Dir::Cache::pkgcache "packages.bin";
Dir::Etc::SourceList "%[1]s/sources.list";
Dir::Etc::SourceParts "%[1]s/empty";
Dir::Etc::Preferences "%[1]s/no-preferences";
Dir::Etc::PreferencesParts "%[1]s/empty";
APT::Architecture "%[2]s";
APT::Architectures { "%[2]s"; };
APT::Sandbox::User "%[3]s";
Acquire::Languages "none";
Acquire::Retries "3";
`, dir, k.arch, me.Username)
	sources := fmt.Sprintf("deb [signed-by=/usr/share/keyrings/debian-archive-keyring.gpg target=Packages] %s %s main\n", source, k.suite)
	return errors.Join(
		os.WriteFile(filepath.Join(dir, "apt.conf"), []byte(conf), 0o644),
		os.WriteFile(filepath.Join(dir, "sources.list"), []byte(sources), 0o644),
		os.WriteFile(filepath.Join(dir, "status"), nil, 0o644))
}

// output runs a program and returns what it printed. An error includes the program's message.
func output(cmd *exec.Cmd) (string, error) {
	var stderr strings.Builder
	cmd.Stderr = &stderr
	cmd.Env = append(cmd.Environ(), "LC_ALL=C")
	out, err := cmd.Output()
	if err != nil {
		return "", fmt.Errorf("%s: %w\n%s", strings.Join(cmd.Args, " "), err, strings.TrimSpace(stderr.String()))
	}
	return string(out), nil
}
