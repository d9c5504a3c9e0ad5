package transport

import (
	"crypto/hkdf"
	"crypto/rand"
	"crypto/sha256"
	"encoding/base64"
	"encoding/hex"
	"errors"
	"fmt"
	"io"
	"log/slog"
	"math"
	"os"
	"strings"
	"unicode"
)

// ErrKey is wrapped by the errors of keys that cannot be used.
var ErrKey = errors.New("unusable cluster key")

const (
	// minKeyLength is in characters.
	minKeyLength = 32
	// minKeyBits is the least entropy of a key, computed from how often each character occurs.
	// It finds careless keys only. Anybody who connects gets a certificate, and can use it to
	// test guesses offline.
	minKeyBits = 100
	// maxKeyFile limits the bytes that are read from a key file.
	maxKeyFile = 4096
)

// Key is the secret that all nodes of a cluster share. Logs do not show it; Text does.
type Key struct{ text string }

// GenerateKey returns a new random key.
func GenerateKey() Key {
	secret := make([]byte, 32)
	rand.Read(secret) // never fails
	return Key{text: base64.StdEncoding.EncodeToString(secret)}
}

// ParseKey reads a key as Text returns it, or any other secret that is long and varied enough.
func ParseKey(text string) (Key, error) {
	text = strings.TrimSpace(text)
	if text == "" {
		return Key{}, fmt.Errorf("%w: it is empty", ErrKey)
	}
	if strings.ContainsFunc(text, unicode.IsControl) {
		return Key{}, fmt.Errorf("%w: it has more than one line", ErrKey)
	}
	if n := len(text); n < minKeyLength {
		return Key{}, fmt.Errorf("%w: it has %d characters and needs at least %d", ErrKey, n, minKeyLength)
	}
	if entropy(text) < minKeyBits {
		return Key{}, fmt.Errorf("%w: it repeats the same few characters", ErrKey)
	}
	return Key{text: text}, nil
}

// ReadKeyFile reads a key from a file that only its owner may read.
func ReadKeyFile(path string) (Key, error) {
	f, err := os.Open(path)
	if err != nil {
		return Key{}, fmt.Errorf("read key file: %w", err)
	}
	defer f.Close()
	info, err := f.Stat()
	if err != nil {
		return Key{}, fmt.Errorf("read key file: %w", err)
	}
	if mode := info.Mode().Perm(); mode&0o077 != 0 {
		return Key{}, fmt.Errorf("read key file %s: %w: others may read or write it (mode %04o, not 0600)", path, ErrKey, mode)
	}
	text, err := io.ReadAll(io.LimitReader(f, maxKeyFile))
	if err != nil {
		return Key{}, fmt.Errorf("read key file: %w", err)
	}
	key, err := ParseKey(string(text))
	if err != nil {
		return Key{}, fmt.Errorf("read key file %s: %w", path, err)
	}
	return key, nil
}

// Text is the key as a key file has it.
func (k Key) Text() string { return k.text }

// ForBeacons is the key that signs what nodes say on the clients' network.
func (k Key) ForBeacons() []byte { return k.derive("beacon 1", sha256.Size) }

// ID names the key in logs and handshakes. It is no secret.
func (k Key) ID() string { return hex.EncodeToString(k.derive("key id 1", 8)) }

func (k Key) derive(label string, size int) []byte {
	key, err := hkdf.Key(sha256.New, []byte(k.text), []byte("earshot"), label, size)
	if err != nil {
		panic(err) // it only fails for a longer key
	}
	return key
}

// String hides the key.
func (k Key) String() string { return "(cluster key)" }

// GoString hides the key.
func (k Key) GoString() string { return k.String() }

// LogValue hides the key.
func (k Key) LogValue() slog.Value { return slog.StringValue(k.String()) }

// entropy returns the bits in a text whose characters are drawn as often as they occur in it.
func entropy(text string) float64 {
	count := map[rune]float64{}
	total := 0.0
	for _, r := range text {
		count[r]++
		total++
	}
	bits := 0.0
	for _, n := range count {
		bits -= n * math.Log2(n/total)
	}
	return bits
}
