package typed

import (
	"testing"

	"earshot/cmd/earshot/hint"
)

// A hint never suggests another value than the one that was typed.
func TestHintsForNumbers(t *testing.T) {
	for text, want := range map[string]string{
		"1,024": "write 1024", "1.024": "write 1024", "65 536": "write 65536", "1'000'000": "write 1000000", "1\u202f024": "write 1024",
		"1024.0": "write 1024", "1024,00": "write 1024", "1,024.0": "write 1024", "2.0": "write 2",
		"1.5": "", "0.5": "", "0.500": "", "10.24": "", "1024.000": "", "1 2": "", "80,443,8080": "",
	} {
		if n, err := Number(text); err == nil || hint.Of(err) != want {
			t.Errorf("%q: %d, %v with the hint %q, want %q", text, n, err, hint.Of(err), want)
		}
	}
}
