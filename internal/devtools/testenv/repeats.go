package testenv

import (
	"os"
	"strconv"
)

// Repeats returns the clusters or moments with which a simulated test repeats one schedule. That is all of them,
// except in make test, race and sweep. There the seed picks one.
func Repeats[T any](all ...T) []T {
	seed, err := strconv.ParseUint(os.Getenv("SIMSWEEP"), 10, 64)
	if err != nil {
		return all
	}
	turn := seed % uint64(len(all))
	return all[turn : turn+1]
}
