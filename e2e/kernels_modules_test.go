//go:build kernels

package e2e

import (
	"errors"
	"fmt"
	"os"
	"os/exec"
	"path/filepath"
	"regexp"
	"strconv"
	"strings"
	"testing"

	"github.com/stretchr/testify/assert"
	"github.com/stretchr/testify/require"
	"golang.org/x/sys/unix"

	"earshot/e2e/lab"
	"earshot/nft/nfttest"
)

// unitCapabilities are those of docs/earshot.service. CAP_SYS_MODULE is not among them.
const unitCapabilities = 1<<unix.CAP_NET_ADMIN | 1<<unix.CAP_NET_RAW | 1<<unix.CAP_SYS_NICE | 1<<unix.CAP_BPF

// On a machine that has just booted, no netfilter module is loaded. Agents with only the capabilities
// of their unit get all that they need, serve both IP versions, and report no problem.
func TestFirstStartLoadsItsModules(t *testing.T) {
	l := guestLab(t, 2, map[string]lab.Service{"web": guestService(serviceAddr), "six": guestService(sixthAddr)})
	loaded, _ := filepath.Glob("/sys/module/nf*")
	require.Empty(t, loaded, "this must be the first test after the boot")
	bin := l.Nodes[0].Bin()
	confined := withUnitCapabilities(t, bin)
	for _, n := range l.Nodes {
		n.SetBin(confined)
		require.NoError(t, n.Start())
		n.SetBin(bin)
	}
	awaitEqualShares(t, l.Nodes...)
	first := l.Nodes[0]
	process, err := os.ReadFile(fmt.Sprintf("/proc/%d/status", first.Agent().Pid()))
	require.NoError(t, err)
	require.Contains(t, string(process), fmt.Sprintf("CapEff:\t%016x", uint64(unitCapabilities)))
	assertServedBy(t, l, serviceAddr, l.Nodes...)
	assertServedBy(t, l, sixthAddr, l.Nodes...)

	// The check runs last, so that it has loaded no module for the agents.
	assert.Empty(t, ask(t, first).Warnings)
	c, code := runCheck(t, first)
	if code != 0 || !c.says("ok", "reach every node (n1, n2)") {
		t.Errorf("check: exit status %d: %+v", code, c.Findings)
	}
	old := !nfttest.HasLinux(t, 5, 16)
	for _, f := range c.complaints() {
		expected := strings.Contains(f.What, "no health check") || old && strings.Contains(f.What+f.Mend+f.Note, "5.16")
		if !expected {
			t.Errorf("check complains: %+v", f)
		}
	}
	if why := loadRules(t, l.Clients[0].Namespace, runIn(t, first.Namespace, "nft list ruleset"), "--check"); why != "" {
		t.Errorf("the rules for both IP versions do not load again:\n%s", why)
	}
}

// withUnitCapabilities returns a program that runs bin with unitCapabilities.
func withUnitCapabilities(t *testing.T, bin string) string {
	t.Helper()
	var dropped []string
	for c := range unix.CAP_CHECKPOINT_RESTORE + 1 {
		if uint64(unitCapabilities)&(1<<c) == 0 {
			dropped = append(dropped, strconv.Itoa(c))
		}
	}
	path := filepath.Join(t.TempDir(), "earshot")
	script := fmt.Sprintf("#!/bin/sh\nexec capsh --drop=%s --shell=%s -- \"$@\"\n", strings.Join(dropped, ","), bin)
	require.NoError(t, os.WriteFile(path, []byte(script), 0o755))
	return path
}

// Without one of the modules, `earshot check` ends, names that module, and advises loading none that
// is loaded. Without nf_tables the agent ends, too, and names it.
func TestMissingModulesAreNamed(t *testing.T) {
	inGuest(t)
	for _, module := range []string{
		"nft_fwd_netdev", "nft_dup_netdev", "nft_hash", "nft_ct", "nft_limit", "nft_queue", "nfnetlink_log", "nft_objref", "nf_conntrack_netlink", "tcp_diag", "nf_tables",
	} {
		file, err := exec.Command("modinfo", "-n", module).Output()
		if module == "nft_objref" && err != nil {
			continue // a part of nf_tables since Linux 6.2
		}
		t.Run(module, func(t *testing.T) {
			require.NoError(t, err, "modinfo %s", module)
			hideModule(t, module, strings.TrimSpace(string(file)))
			service := guestService(serviceAddr)
			if strings.HasSuffix(module, "_netdev") {
				service.MACMode = "unicast"
			}
			l := newEmptyLab(t, lab.Options{Nodes: 1, Services: map[string]lab.Service{"web": service}})
			n := l.Nodes[0]
			require.NoError(t, n.WriteConfig())
			c, code := runCheck(t, n)
			if !c.complains(module) {
				t.Errorf("check does not name the module: %+v", c.complaints())
			}
			for _, advice := range regexp.MustCompile(`modprobe (\w+)`).FindAllStringSubmatch(fmt.Sprint(c.complaints()), -1) {
				if moduleLoaded(advice[1]) {
					t.Errorf("check advises %q, which is loaded: %+v", advice[0], c.complaints())
				}
			}
			if module != "nf_tables" {
				return
			}
			assert.NotZero(t, code, "check passes")
			r, err := n.Run("agent", "--config", n.ConfigFile())
			if err != nil || r.Code == 0 || !strings.Contains(r.Stderr, module) {
				t.Errorf("want an agent that fails and names the module: exit status %d, %v\n%s", r.Code, err, r.Stderr)
			}
		})
	}
}

func moduleLoaded(module string) bool {
	_, err := os.Stat("/sys/module/" + module)
	return err == nil
}

// hideModule makes the kernel one without a module, until the test ends.
func hideModule(t *testing.T, module, file string) {
	t.Helper()
	require.NoError(t, os.Rename(file, file+".hidden"))
	t.Cleanup(func() {
		assert.NoError(t, os.Rename(file+".hidden", file))
	})
	// The namespaces of the test before may still use it.
	lab.Eventually(t, formLimit, "unload "+module, func() error { return unloadModule(module) })
}

// unloadModule unloads a module, after those that depend on it.
func unloadModule(module string) error {
	holders, _ := os.ReadDir("/sys/module/" + module + "/holders") // none if it is not loaded
	for _, h := range holders {
		if err := unloadModule(h.Name()); err != nil {
			return err
		}
	}
	if err := unix.DeleteModule(module, unix.O_NONBLOCK); err != nil && !errors.Is(err, unix.ENOENT) {
		return fmt.Errorf("unload %s: %w", module, err)
	}
	return nil
}

func TestProgramsInALabCannotLoadTheBridgeFilter(t *testing.T) {
	inGuest(t)
	out, err := exec.Command("modprobe", "br_netfilter").CombinedOutput()
	assert.NoDirExists(t, "/sys/module/br_netfilter", "the module is loaded")
	assert.Contains(t, string(out), "install command", "modprobe ends with %v", err)
}
