// Package words has the bits of grammar that messages share.
package words

import "fmt"

// Plural counts things: "1 node", "2 nodes".
func Plural[N int | uint64](n N, thing string) string {
	if n == 1 {
		return "1 " + thing
	}
	return fmt.Sprintf("%d %ss", n, thing)
}
