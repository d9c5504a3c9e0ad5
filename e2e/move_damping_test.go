package e2e

import (
	"errors"
	"strings"
	"testing"
	"time"

	"earshot/e2e/lab"
)

// holdLimit is how late a probation may end on a busy machine.
const holdLimit = 30 * time.Second

// awaitFormed waits until the cluster counts as formed. Only nodes that join later get a probation.
func awaitFormed(t *testing.T, l *lab.Lab) {
	t.Helper()
	lab.Eventually(t, holdLimit, "the cluster has formed", func() error {
		for _, n := range l.Nodes {
			if strings.Contains(n.Log(), "the cluster has formed") {
				return nil
			}
		}
		return errors.New("not yet")
	})
}
