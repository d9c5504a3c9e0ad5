// Package beacontest has the bytes that released agents send on the clients' network, and what they mean. It knows
// no codec. The test beside each codec turns a meaning into that codec's value, and checks both directions.
package beacontest

import (
	"bytes"
	_ "embed"
	"encoding/hex"
	"reflect"
	"slices"
	"strings"
	"testing"
)

//go:embed testdata/released.txt
var recording string

// recorded returns the hex digits of each sample, by its name.
func recorded() map[string]string {
	all := map[string]string{}
	for line := range strings.Lines(recording) {
		name, digits, found := strings.Cut(strings.TrimSpace(line), ": ")
		if found && !strings.HasPrefix(name, "#") {
			all[name] = digits
		}
	}
	return all
}

// Bytes returns a recorded sample. The empty name stands for a part that is absent.
func Bytes(t testing.TB, name string) []byte {
	t.Helper()
	if name == "" {
		return nil
	}
	data, err := hex.DecodeString(recorded()[name])
	if err != nil || len(data) == 0 {
		t.Fatalf("%q is not recorded: %v", name, err)
	}
	return data
}

// keySample is what a release derives from ClusterKey.
const keySample = "key"

// Key returns the key that has signed the samples.
func Key(t testing.TB) []byte {
	t.Helper()
	return Bytes(t, keySample)
}

// CheckWritten compares what this version writes with a sample. For a new sample, it prints the line to record.
func CheckWritten(t testing.TB, name string, written []byte) {
	t.Helper()
	if recorded()[name] == "" {
		t.Fatalf("add this line to internal/devtools/beacontest/testdata/released.txt:\n%s: %x", name, written)
	}
	want := Bytes(t, name)
	if !bytes.Equal(written, want) {
		t.Errorf("%q is written as\n%x\nand a release writes\n%x", name, written, want)
	}
}

// CheckRead has decode read a sample: as it is, with the padding of a frame, and with what a later version may add.
func CheckRead[V any](t testing.TB, name string, want V, decode func([]byte) (V, bool)) {
	t.Helper()
	for _, tail := range [][]byte{nil, make([]byte, 64), bytes.Repeat([]byte{1}, 64)} {
		got, ok := decode(slices.Concat(Bytes(t, name), tail))
		if !ok || !reflect.DeepEqual(got, want) {
			t.Errorf("%q, followed by %q, is read as\n%+v (accepted: %v)\nand means\n%+v", name, hex.EncodeToString(tail), got, ok, want)
		}
	}
}
