package transport

import (
	"errors"
	"fmt"
	"os"
	"path/filepath"
	"strings"
	"testing"

	"github.com/stretchr/testify/assert"
	"github.com/stretchr/testify/require"
)

func TestKeys(t *testing.T) {
	key := GenerateKey()
	if again, err := ParseKey(key.Text() + "\n"); err != nil || again != key {
		t.Errorf("a generated key is read back as %v, %v", again, err)
	}
	assert.NotContains(t, fmt.Sprintf("%v %+v %#v %s", key, Options{Key: key}, key, key), key.Text(), "a key shows itself")
	for _, text := range []string{"", " \n", "short", strings.Repeat("a", 64), strings.Repeat("ab", 32), key.Text() + "\n" + key.Text()} {
		_, err := ParseKey(text)
		assert.ErrorIs(t, err, ErrKey, "key %q", text)
	}
}

func TestKeyFiles(t *testing.T) {
	path := filepath.Join(t.TempDir(), "key")
	if _, err := ReadKeyFile(path); !errors.Is(err, os.ErrNotExist) || !strings.Contains(err.Error(), path) {
		t.Errorf("no key file: %v", err)
	}
	key := GenerateKey()
	for mode, want := range map[os.FileMode]error{0o600: nil, 0o400: nil, 0o640: ErrKey, 0o604: ErrKey} {
		require.NoError(t, errors.Join(os.RemoveAll(path), os.WriteFile(path, []byte(key.Text()), mode)))
		if _, err := ReadKeyFile(path); !errors.Is(err, want) || err != nil && !strings.Contains(err.Error(), path) {
			t.Errorf("key file of mode %o: %v", mode, err)
		}
	}
}
