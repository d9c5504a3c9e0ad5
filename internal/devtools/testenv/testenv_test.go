package testenv

import (
	"fmt"
	"strings"
	"testing"

	"github.com/stretchr/testify/assert"
)

// outcome records how a test would have ended.
type outcome struct{ text string }

func (*outcome) Helper()                     {}
func (o *outcome) Fatalf(f string, a ...any) { o.text = "fail: " + fmt.Sprintf(f, a...) }
func (o *outcome) Errorf(f string, a ...any) { o.text += "error: " + fmt.Sprintf(f, a...) }
func (o *outcome) Skipf(f string, a ...any)  { o.text = "skip: " + fmt.Sprintf(f, a...) }

func TestMissingSkipsButFailsInCI(t *testing.T) {
	for ci, want := range map[string]string{"": "skip: no nft", "false": "skip: no nft", "true": "fail: no nft", "1": "fail: no nft"} {
		t.Setenv("CI", ci)
		var got outcome
		Missing(&got, "no %s", "nft")
		assert.True(t, strings.HasPrefix(got.text, want), "CI=%s: %q, want %q", ci, got.text, want)
	}
}

func TestToolNamesWhatToDo(t *testing.T) {
	t.Setenv("CI", "")
	t.Setenv("PATH", t.TempDir())
	for name, want := range map[string]string{
		"promtool": "skip: promtool is not installed: apt-get install prometheus",
		"unlisted": "fail: no make target installs unlisted",
	} {
		var got outcome
		Tool(&got, name)
		assert.True(t, strings.HasPrefix(got.text, want), "%s: %q, want %q", name, got.text, want)
	}
}

func TestTiersIncludeTheOnesBefore(t *testing.T) {
	if test, ci := Packages(Test), Packages(CI); test["chromium"] != "" || ci["chromium"] == "" || ci["nft"] != "nftables" {
		t.Errorf("make integration installs %v, and in CI %v", test, ci)
	}
}
