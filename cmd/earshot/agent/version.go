package agent

import (
	"regexp"
	"runtime/debug"
	"strings"
)

// number is the version of this source, also without a Git tag. cmd/earshot/package/version reads this line.
const number = "0.9.0"

// pseudoVersion matches what Go makes up for a commit without a tag.
var pseudoVersion = regexp.MustCompile(`\d{14}-[0-9a-f]{12}`)

// Version returns the version of this program: in one word, and with all that the build
// recorded.
func Version() (short, full string) {
	info, ok := debug.ReadBuildInfo()
	if !ok {
		return "v" + number, "v" + number
	}
	return versionOf(info)
}

func versionOf(info *debug.BuildInfo) (short, full string) {
	settings := map[string]string{}
	for _, s := range info.Settings {
		settings[s.Key] = s.Value
	}
	short = info.Main.Version
	if !strings.HasPrefix(short, "v") || pseudoVersion.MatchString(short) { // no tag
		short = "v" + number
		if revision := settings["vcs.revision"]; revision != "" {
			short += "+" + revision[:min(7, len(revision))]
			if settings["vcs.modified"] == "true" {
				short += ".dirty"
			}
		}
	}
	full = short
	if time := settings["vcs.time"]; time != "" {
		full += " of " + time
	}
	return short, full + ", " + info.GoVersion + ", " + settings["GOOS"] + "/" + settings["GOARCH"]
}
