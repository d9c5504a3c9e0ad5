package health

import (
	"context"
	"errors"
	"fmt"
	"os"

	"golang.org/x/sys/unix"
)

// missingFile is the error of a file that does not exist, in plain words.
type missingFile struct {
	cause error
	path  string
}

func (m missingFile) Error() string { return m.path + " does not exist" }
func (m missingFile) Unwrap() error { return m.cause }

// fileProbe checks whether a file exists and contains the expectation.
func fileProbe(path string, expect expectation) probe {
	return func(context.Context) error {
		info, err := os.Stat(path)
		switch {
		case errors.Is(err, os.ErrNotExist):
			// Without an expectation, the file is a flag that a database's manager sets on the primary.
			return wrongAnswer{error: missingFile{err, path}, signal: expect.none()}
		case err != nil:
			return err
		case expect.none():
			return nil
		case !info.Mode().IsRegular():
			return fmt.Errorf("%s is not a regular file", path)
		}
		// It may have become a pipe. Opening one would block.
		f, err := os.OpenFile(path, os.O_RDONLY|unix.O_NONBLOCK, 0)
		if err != nil {
			return err
		}
		defer f.Close()
		content, err := readBounded(f, maxContent, path)
		if err != nil {
			return err
		}
		return expect.inAnswer(content, path)
	}
}
