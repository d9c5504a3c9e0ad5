// Command read writes down what this version reads from the data directory of n2:
//
//	read DATA_DIR OUTPUT_DIR
//
// It is compiled with the source of the version that wrote the directory, so it may use released
// names only.
package main

import (
	"bytes"
	"encoding/json"
	"fmt"
	"log"
	"os"
	"path/filepath"

	"earshot/raftstore"
)

func main() {
	r, err := raftstore.OpenRecovery(os.Args[1], "n2")
	check(err)
	state, err := r.State.Encode()
	check(err)
	var indented bytes.Buffer
	check(json.Indent(&indented, state, "", "  "))
	indented.WriteByte('\n')
	check(os.WriteFile(filepath.Join(os.Args[2], "state.json"), indented.Bytes(), 0o644))
	summary := fmt.Sprintf("index %d\nterm %d\nservers %d\nsum %#x\n", r.Index, r.Term, len(r.Servers), r.State.Sum())
	check(os.WriteFile(filepath.Join(os.Args[2], "summary.txt"), []byte(summary), 0o644))
	check(r.Close())
}

func check(err error) {
	if err != nil {
		log.Fatal(err)
	}
}
