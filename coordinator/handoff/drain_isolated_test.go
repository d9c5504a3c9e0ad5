package handoff

import (
	"testing"
	"time"

	"github.com/stretchr/testify/assert"

	"earshot/hashmode"
)

func TestTicklesEndWithTheDrainOrAfterTwoMinutesG4(t *testing.T) {
	_, h, _ := mixedSite(t)
	h.Join("b", 1)
	h.Pin("0-3", "b")
	began := time.Now()
	d, last := doubts{buckets: bucketSets{"web": hashmode.Range(0, 7), "removed": hashmode.Range(0, 7)}, next: began}, began
	for range 20 {
		if d.buckets.any() {
			last = d.next
			d = d.afterTickles(h.State, "a", last)
		}
		if d.buckets.any() {
			assert.Equal(t, bucketSets{"web": hashmode.Range(0, 3)}, d.buckets)
		}
	}
	assert.Equal(t, 127*time.Second, last.Sub(began))
}
