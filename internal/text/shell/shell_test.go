package shell

import (
	"os/exec"
	"testing"
)

func TestAShellReadsTheTextBack(t *testing.T) {
	for _, text := range []string{"", "/srv/earshot", `a b'c"d\e`, "$(false) `false` *;~#\n"} {
		if got, err := exec.Command("sh", "-c", "printf %s. "+Quote(text)).Output(); err != nil || string(got) != text+"." {
			t.Errorf("%q: got %q, %v", text, got, err)
		}
	}
}
