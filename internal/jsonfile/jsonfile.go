// Package jsonfile keeps a small map in a file that a crash never leaves half written.
package jsonfile

import (
	"encoding/json"
	"errors"
	"os"
)

// Read returns what Write has saved.
func Read[M any](path string) (all M, _ error) {
	data, err := os.ReadFile(path)
	if err != nil {
		return all, err
	}
	err = json.Unmarshal(data, &all)
	return all, err
}

// Write saves a map. For an empty one it removes the file.
func Write[M ~map[K]V, K comparable, V any](path string, all M) error {
	if len(all) == 0 {
		return os.RemoveAll(path)
	}
	f, err := os.OpenFile(path+".new", os.O_WRONLY|os.O_CREATE|os.O_TRUNC, 0o600)
	if err != nil {
		return err
	}
	err = errors.Join(json.NewEncoder(f).Encode(all), f.Sync(), f.Close())
	if err != nil {
		return errors.Join(err, os.Remove(f.Name()))
	}
	return os.Rename(f.Name(), path)
}
