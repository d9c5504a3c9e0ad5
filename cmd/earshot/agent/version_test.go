package agent

import (
	"os/exec"
	"runtime/debug"
	"testing"
)

func TestVersionNumber(t *testing.T) {
	setting := func(key, value string) debug.BuildSetting { return debug.BuildSetting{Key: key, Value: value} }
	revision := setting("vcs.revision", "0123456789abcdef0123456789abcdef01234567")
	tests := []struct {
		name string
		info debug.BuildInfo
		want string
	}{
		{"released", debug.BuildInfo{Main: debug.Module{Version: "v1.2.3"}}, "v1.2.3"},
		{"from a commit", debug.BuildInfo{Main: debug.Module{Version: "(devel)"}, Settings: []debug.BuildSetting{revision}}, "v" + number + "+0123456"},
		{"with changes", debug.BuildInfo{Settings: []debug.BuildSetting{revision, setting("vcs.modified", "true")}}, "v" + number + "+0123456.dirty"},
		{"nothing known", debug.BuildInfo{}, "v" + number},
		{"after a tag", debug.BuildInfo{Main: debug.Module{Version: "v0.3.1-0.20261226210048-0123456789ab"}, Settings: []debug.BuildSetting{revision}}, "v" + number + "+0123456"},
	}
	for _, tt := range tests {
		t.Run(tt.name, func(t *testing.T) {
			if got, _ := versionOf(&tt.info); got != tt.want {
				t.Errorf("got %s, want %s", got, tt.want)
			}
		})
	}
}

func TestPackagesHaveTheNumberWithoutATag(t *testing.T) {
	for described, want := range map[string]string{
		"0123abc": number + "~g0123abc", "devel": number + "~devel", "v9.0.0": "9.0.0", number + "~g0123abc": number + "~g0123abc",
	} {
		if got, err := exec.Command("../package/version", described).Output(); err != nil || string(got) != want+"\n" {
			t.Errorf("%s becomes %q (%v), want %s", described, got, err, want)
		}
	}
}
