package testenv

import (
	"fmt"
	"io"
	"os"
	"os/exec"
	"path/filepath"
)

// Debian has no Kubernetes servers, so they come from conda-forge. They take a gigabyte, and stay in the
// user's cache.

// kubernetesPrefix is where they are installed.
func kubernetesPrefix() string {
	cache, _ := os.UserCacheDir() // without one they are not found
	return filepath.Join(cache, "earshot", "kubernetes")
}

func findKubernetes(name string) (string, error) {
	if path, err := exec.LookPath(filepath.Join(kubernetesPrefix(), "bin", name)); err == nil {
		return path, nil
	}
	return Find(name)
}

// Kubernetes returns the path of etcd or a program of Kubernetes. Without it the test ends as in Missing.
func Kubernetes(t T, name string) string {
	t.Helper()
	path, err := findKubernetes(name)
	if err != nil {
		Missing(t, "%s is not installed: put it or micromamba into PATH, and run make stories", name)
	}
	return path
}

// InstallKubernetes installs these programs with micromamba if they are missing.
func InstallKubernetes(log io.Writer) error {
	if _, err := findKubernetes("kube-apiserver"); err == nil {
		return nil
	}
	cmd := exec.Command("micromamba", "create", "--quiet", "--yes", "--root-prefix", kubernetesPrefix()+"-packages", "--prefix", kubernetesPrefix(),
		"--override-channels", "--channel", "conda-forge", "kubernetes-server", "kubernetes-client", "etcd")
	cmd.Stdout, cmd.Stderr = log, log
	if err := cmd.Run(); err != nil {
		return fmt.Errorf("install Kubernetes from conda-forge: %w", err)
	}
	return os.RemoveAll(kubernetesPrefix() + "-packages")
}
