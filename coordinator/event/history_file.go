package event

import (
	"bytes"
	"encoding/json"
	"errors"
	"io"
	"io/fs"
	"os"
)

// maxFile is the size at which the file is replaced by one with the events in memory. So most writes only append.
const maxFile = 2 * MaxHistory

var errRewrite = errors.New("the history file must be written anew")

// historyFile has a line of JSON for each event. Appends are not synced: that would delay the writes
// of Raft, at the very moments at which there are events.
type historyFile struct {
	path    string
	torn    bool // the last line has no end
	damaged bool // it has lines that are no events
}

// read returns the newest events of the file, and the number of lines that are no events.
func (f *historyFile) read() (entries []entry, damaged int, err error) {
	data, cut, err := readTail(f.path, MaxHistory+4*maxText)
	if errors.Is(err, fs.ErrNotExist) {
		return nil, 0, nil
	}
	f.torn = err != nil || len(data) > 0 && data[len(data)-1] != '\n'
	if cut {
		_, data, _ = bytes.Cut(data, []byte("\n"))
	}
	for line := range bytes.Lines(data) {
		// After a power failure, a file may have zeros in place of its last writes.
		line = bytes.TrimSpace(line[bytes.LastIndexByte(line, 0)+1:])
		var e Event
		switch {
		case len(line) == 0:
		case json.Unmarshal(line, &e) != nil || e.Type == "" || e.Time.IsZero():
			damaged++
		default:
			entries = append(entries, newEntry(e))
		}
	}
	f.damaged = damaged > 0
	return entries, damaged, err
}

// ReadHistory returns those events of a stopped agent's file that can be read.
func ReadHistory(path string) (events []Event) {
	entries, _, _ := (&historyFile{path: path}).read()
	for _, e := range entries {
		events = append(events, e.Event)
	}
	return events
}

// readTail reads the last bytes of a file. cut: there is more before them.
func readTail(path string, limit int64) (data []byte, cut bool, err error) {
	file, err := os.Open(path)
	if err != nil {
		return nil, false, err
	}
	defer file.Close()
	info, err := file.Stat()
	if err != nil {
		return nil, false, err
	}
	start := max(info.Size()-limit, 0)
	data = make([]byte, info.Size()-start)
	n, err := file.ReadAt(data, start)
	if errors.Is(err, io.EOF) {
		err = nil
	}
	return data[:n], start > 0, err
}

// append adds events, and returns how many of them the file has got. It opens the file each time, because
// somebody may have removed it.
func (f *historyFile) append(entries []entry) (written int, err error) {
	var lines []byte
	if f.torn {
		lines = append(lines, '\n')
	}
	end := len(lines)
	for _, e := range entries {
		lines = appendLine(lines, e.Event)
	}
	file, err := os.OpenFile(f.path, os.O_WRONLY|os.O_APPEND|os.O_CREATE, 0o600)
	if err != nil {
		return 0, err
	}
	defer file.Close()
	info, err := file.Stat()
	if err != nil {
		return 0, err
	}
	if f.damaged || info.Size()+int64(len(lines)) > maxFile {
		return 0, errRewrite
	}
	n, err := file.Write(lines)
	if n > 0 {
		f.torn = lines[n-1] != '\n'
	}
	for _, e := range entries {
		end += e.size
		if end-1 <= n { // the next write ends the line
			written++
		}
	}
	return written, err
}

// replace writes the file anew. A crash leaves the old one or the new one.
func (f *historyFile) replace(entries []entry) error {
	next := f.path + ".new"
	file, err := os.OpenFile(next, os.O_WRONLY|os.O_CREATE|os.O_TRUNC, 0o600)
	if err != nil {
		return err
	}
	var lines []byte
	for _, e := range entries {
		lines = appendLine(lines, e.Event)
	}
	if err := writeAndRename(file, lines, f.path); err != nil {
		os.Remove(next)
		return err
	}
	f.torn, f.damaged = false, false
	return nil
}

// writeAndRename closes the file in any case.
func writeAndRename(file *os.File, data []byte, path string) error {
	if _, err := file.Write(data); err != nil {
		return errors.Join(err, file.Close())
	}
	if err := errors.Join(file.Sync(), file.Close()); err != nil {
		return err
	}
	return os.Rename(file.Name(), path)
}
