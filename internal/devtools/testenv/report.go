package testenv

import (
	"fmt"
	"strings"
)

// reportMark starts each line of a report.
const reportMark = ":: "

// Report prints a text that the tiers show also if the test passes.
func Report(text string) {
	for line := range strings.SplitSeq(text, "\n") {
		fmt.Println(reportMark + line)
	}
}

// IsReport reports whether a line of a test's output comes from Report.
func IsReport(line string) bool { return strings.HasPrefix(line, reportMark) }
