package main

import (
	"archive/tar"
	"context"
	"crypto/sha256"
	"errors"
	"fmt"
	"io"
	"io/fs"
	"os"
	"os/exec"
	"path"
	"path/filepath"
	"regexp"
	"strings"

	"earshot/internal/devtools/testenv"
)

// The files of an image.
const (
	kernelFile = "vmlinuz"
	rootFile   = "root.cpio" // not compressed: unpacking is slow in emulation
)

// A guest gets the modules for networking, and no documents. All else would only make it boot slower.
var (
	keptModules = regexp.MustCompile(`/kernel/(lib/|crypto/|drivers/net/([^/]+$|bonding/)|net/(802|8021q|bridge|core|ipv4|ipv6|llc|netfilter|netlink|sched|sctp|tls)/)`)
	unusedFiles = regexp.MustCompile(`^usr/(share/(doc|man|locale|zoneinfo)|lib/linux-image-[^/]+|lib/[^/]+/gconv)/|/dtb/`)
)

// image returns the directory with a kernel and its root file system. It builds them once, and keeps
// them in the cache.
func image(ctx context.Context, k kernel, o options) (dir string, err error) {
	// Another selection of files is another image.
	recipe := sha256.Sum256(fmt.Append(nil, guestPackages(), keptModules, unusedFiles))
	dir = filepath.Join(o.cache, fmt.Sprintf("%s-%s-%x", k.suite, k.arch, recipe[:4]))
	if _, err := os.Stat(dir); err == nil {
		return dir, nil
	}
	source := o.source
	if source == "" {
		if source, err = testenv.DebianSource(ctx); err != nil {
			return "", fmt.Errorf("%w: name a mirror with -source", err)
		}
	}
	fmt.Printf("%s: downloading Debian %s for %s into %s\n", k.name, k.suite, k.arch, dir)
	work, err := os.MkdirTemp(o.cache, "partial-")
	if err != nil {
		return "", err
	}
	defer func() { err = errors.Join(err, os.RemoveAll(work)) }()
	packages, err := download(ctx, k, source, filepath.Join(work, "apt"))
	if err != nil {
		return "", err
	}
	made := filepath.Join(work, "image")
	if err := assemble(ctx, packages, filepath.Join(work, "root"), made); err != nil {
		return "", err
	}
	// The image appears whole or not at all. Another run may have been faster.
	if err := os.Rename(made, dir); err != nil && !errors.Is(err, fs.ErrExist) {
		return "", err
	}
	return dir, nil
}

// assemble unpacks packages into tree, and writes the files of an image to dir.
func assemble(ctx context.Context, packages []string, tree, dir string) error {
	if err := errors.Join(os.Mkdir(tree, 0o755), os.Mkdir(dir, 0o755)); err != nil {
		return err
	}
	root, err := os.OpenRoot(tree)
	if err != nil {
		return err
	}
	defer root.Close()
	// Old releases install into /bin and new ones into /usr/bin. With these links both work.
	for _, top := range []string{"bin", "sbin", "lib", "lib64"} {
		if err := errors.Join(root.MkdirAll("usr/"+top, 0o755), root.Symlink("usr/"+top, top)); err != nil {
			return err
		}
	}
	for _, file := range packages {
		if err := unpack(ctx, file, root); err != nil {
			return fmt.Errorf("unpack %s: %w", filepath.Base(file), err)
		}
	}
	kernels, _ := fs.Glob(root.FS(), "boot/vmlinuz-*") // the pattern is valid
	if len(kernels) != 1 {
		return fmt.Errorf("want one kernel in the packages, found %q", kernels)
	}
	if err := os.Rename(filepath.Join(tree, kernels[0]), filepath.Join(dir, kernelFile)); err != nil {
		return err
	}
	// With depmod's index the kernel loads modules on demand, as on a real machine.
	if _, err := output(exec.CommandContext(ctx, "depmod", "-b", tree, strings.TrimPrefix(kernels[0], "boot/vmlinuz-"))); err != nil {
		return err
	}
	return archive(ctx, tree, filepath.Join(dir, rootFile))
}

// unpack writes the files of a package that a guest needs. It runs none of the package's scripts.
func unpack(ctx context.Context, file string, root *os.Root) error {
	cmd := exec.CommandContext(ctx, "dpkg-deb", "--fsys-tarfile", file)
	cmd.Stderr = os.Stderr
	pipe, err := cmd.StdoutPipe()
	if err != nil {
		return err
	}
	if err := cmd.Start(); err != nil {
		return err
	}
	err = extractAll(root, tar.NewReader(pipe))
	if errors.Is(err, io.EOF) {
		err = nil
	}
	_, rest := io.Copy(io.Discard, pipe) // or dpkg-deb could not end
	return errors.Join(err, rest, cmd.Wait())
}

// extractAll returns io.EOF at the end of the archive.
func extractAll(root *os.Root, files *tar.Reader) error {
	for {
		h, err := files.Next()
		if err != nil {
			return err
		}
		if err := extract(root, h, files); err != nil {
			return err
		}
	}
}

func extract(root *os.Root, h *tar.Header, content io.Reader) error {
	name := path.Clean(h.Name)
	isModule := strings.Contains(path.Base(name), ".ko")
	if h.Typeflag == tar.TypeDir || unusedFiles.MatchString(name) || isModule && !keptModules.MatchString(name) {
		return nil
	}
	if err := root.MkdirAll(path.Dir(name), 0o755); err != nil {
		return err
	}
	switch h.Typeflag {
	case tar.TypeSymlink:
		// A link from /usr/bin to the same name in /bin finds the file in its place.
		if err := root.Symlink(h.Linkname, name); !errors.Is(err, fs.ErrExist) {
			return err
		}
		return nil
	case tar.TypeLink:
		return root.Link(path.Clean(h.Linkname), name)
	}
	data, err := io.ReadAll(content)
	if err != nil {
		return err
	}
	if err := root.Remove(name); err != nil && !errors.Is(err, fs.ErrNotExist) {
		return err
	}
	return root.WriteFile(name, data, h.FileInfo().Mode().Perm())
}

// archive packs a directory in the format of an initramfs.
func archive(ctx context.Context, tree, file string) error {
	var names strings.Builder
	err := fs.WalkDir(os.DirFS(tree), ".", func(name string, _ fs.DirEntry, err error) error {
		names.WriteString(name + "\x00")
		return err
	})
	if err != nil {
		return err
	}
	cmd := exec.CommandContext(ctx, "cpio", "--create", "--null", "--format=newc", "--owner=0:0", "--quiet", "-O", file)
	cmd.Dir, cmd.Stdin = tree, strings.NewReader(names.String())
	_, err = output(cmd)
	return err
}
