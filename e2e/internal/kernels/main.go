// Command kernels runs the project's Go tests on Debian's kernels, in QEMU:
//
//	go run ./e2e/internal/kernels [-short] [-kernel 6.1] [-run Bond] [-v]
//
// It needs no KVM, and root only to install QEMU if that is missing. plan.go lists the kernels and
// the tests.
//
// Be aware:
//   - A guest has one CPU, and its clock counts instructions. So a busy host costs no lease, but the
//     guests find few races, and their times are no benchmarks.
//   - A guest has no network device and no disk. All its files come with the initramfs.
//   - Tests that only make sense in a guest are e2e/kernels_*_test.go, with the build tag "kernels".
package main

import (
	"context"
	"errors"
	"flag"
	"fmt"
	"os"
	"os/signal"
	"path/filepath"
	"regexp"
	"runtime"
	"slices"
	"sync"
	"syscall"
	"time"

	"golang.org/x/sync/errgroup"

	"earshot/e2e/lab"
)

type options struct {
	short   bool
	kernel  string
	run     *regexp.Regexp
	verbose bool
	guests  int
	source  string
	cache   string
}

// maxGuests bounds the default number of guests, because each takes up to 2 GB of memory.
const maxGuests = 4

func main() {
	o := parseFlags()
	boots, err := plan(o)
	if err != nil {
		fmt.Fprintln(os.Stderr, "kernels:", err)
		os.Exit(lab.ExitUsage)
	}
	ctx, stop := signal.NotifyContext(context.Background(), syscall.SIGINT, syscall.SIGTERM, syscall.SIGHUP)
	err = run(ctx, o, boots)
	stop()
	if err != nil {
		if !errors.Is(err, errFailed) {
			fmt.Fprintln(os.Stderr, "kernels:", err)
		}
		os.Exit(1)
	}
}

func parseFlags() options {
	var o options
	flag.BoolVar(&o.short, "short", false, "run only the main tests, on "+shortKernel+" unless -kernel names another")
	flag.StringVar(&o.kernel, "kernel", "", "boot only this kernel: "+kernelNames())
	flag.Func("run", "run only the tests that match this `regexp`", func(s string) (err error) {
		o.run, err = regexp.Compile(s)
		return err
	})
	flag.BoolVar(&o.verbose, "v", false, "also print the output of tests that pass")
	flag.IntVar(&o.guests, "guests", min(runtime.NumCPU(), maxGuests), "guests that run at a time")
	flag.StringVar(&o.source, "source", "", "`URL` of a Debian mirror (default: this machine's)")
	flag.StringVar(&o.cache, "cache", "", "`directory` of the images (default: earshot/kernels in the user's cache directory)")
	flag.Parse()
	if flag.NArg() > 0 || o.guests < 1 {
		flag.Usage()
		os.Exit(lab.ExitUsage)
	}
	return o
}

// errFailed means that the summary has told of failed tests.
var errFailed = errors.New("tests failed")

func run(ctx context.Context, o options, boots []boot) (err error) {
	if err := installTools(boots); err != nil {
		return err
	}
	if o.cache, err = cacheDir(o.cache); err != nil {
		return err
	}
	work, err := os.MkdirTemp("", "earshot-kernels-")
	if err != nil {
		return err
	}
	defer os.RemoveAll(work) //nolint:errcheck // it must not change the verdict

	// Boots share images and programs. The first one that needs them makes them.
	images, programs := map[kernel]func() (string, error){}, map[string]func() (string, error){}
	for _, b := range boots {
		images[b.kernel] = sync.OnceValues(func() (string, error) { return image(ctx, b.kernel, o) })
		programs[b.arch] = sync.OnceValues(func() (string, error) { return build(ctx, b.arch, boots, work) })
	}
	r := &report{out: os.Stdout, verbose: o.verbose, began: time.Now()}
	var guests errgroup.Group
	guests.SetLimit(o.guests)
	for _, b := range boots {
		guests.Go(func() error {
			g := guest{boot: b, work: work}
			var prepare errgroup.Group
			prepare.Go(func() (err error) { g.image, err = images[b.kernel](); return err })
			prepare.Go(func() (err error) { g.programs, err = programs[b.arch](); return err })
			if err := prepare.Wait(); err != nil {
				r.abandon(b, b.tests, err.Error())
				return nil
			}
			g.run(ctx, r)
			return nil
		})
	}
	_ = guests.Wait() // the report has the errors
	return r.summary()
}

// installTools installs the programs that are missing, for this run only. Only one thread sees them
// then, so that thread starts this command anew.
func installTools(boots []boot) error {
	if err := os.Setenv("PATH", os.Getenv("PATH")+":/usr/sbin:/sbin"); err != nil {
		return err
	}
	if _, err := lab.FindProgram("apt-get"); err != nil {
		return errors.New("apt-get is missing: the kernels are Debian's packages, so run this on Debian")
	}
	tools := map[string]string{"depmod": "kmod", "cpio": "cpio", "xz": "xz-utils"}
	for _, b := range boots {
		tools[machineOf(b.arch).qemu] = machineOf(b.arch).from
	}
	missing := func() (packages []string) {
		for program, from := range tools {
			if _, err := lab.FindProgram(program); err != nil {
				packages = append(packages, from)
			}
		}
		slices.Sort(packages)
		return packages
	}
	if len(missing()) == 0 {
		return nil
	}
	if err := lab.Need(os.Stdout, tools); err != nil {
		return fmt.Errorf("%w\nhint: install the packages yourself, or run this as root", err)
	}
	if still := missing(); len(still) > 0 {
		return fmt.Errorf("the programs of %q are missing although apt installed them", still)
	}
	self, err := os.Executable()
	if err != nil {
		return err
	}
	return fmt.Errorf("start %s: %w", self, syscall.Exec(self, os.Args, os.Environ()))
}

// cacheDir creates the directory of the images, and returns its absolute path.
func cacheDir(dir string) (string, error) {
	if dir == "" {
		base, err := os.UserCacheDir()
		if err != nil {
			return "", fmt.Errorf("%w: name a directory with -cache", err)
		}
		dir = filepath.Join(base, "earshot", "kernels")
	}
	if err := os.MkdirAll(dir, 0o755); err != nil {
		return "", err
	}
	return filepath.Abs(dir)
}
