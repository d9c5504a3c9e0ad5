package main

import (
	"encoding/json"
	"fmt"
	"io"
	"net"
	"net/http"
	"os"
	"path/filepath"
	"strings"
	"sync"
	"testing"

	"github.com/rogpeppe/go-internal/testscript"

	"earshot/cmd/earshot/cmdtest"
	"earshot/cmd/earshot/config"
	"earshot/coordinator/api"
)

// The scripts of testdata/*.txt, each with its own fake agent.
func TestScripts(t *testing.T) {
	testscript.Run(t, testscript.Params{
		Dir:                 "testdata",
		UpdateScripts:       *cmdtest.Updating,
		RequireExplicitExec: true,
		Setup: func(env *testscript.Env) error {
			env.Setenv(config.EnvSocket, filepath.Join(env.WorkDir, "agent.sock"))
			env.Setenv(config.EnvFile, "")
			env.Setenv("KERNEL", "empty")
			example, err := os.ReadFile("../../docs/earshot.example.yaml")
			if err != nil {
				return err
			}
			return os.WriteFile(filepath.Join(env.WorkDir, "example.yaml"), example, 0o600)
		},
		Cmds: map[string]func(*testscript.TestScript, bool, []string){
			"agent":  startAgent,
			"member": makeMember,
			"exits":  exits,
		},
	})
}

// exits runs a command that must fail with a status: exits 2 earshot frob.
func exits(ts *testscript.TestScript, _ bool, args []string) {
	if len(args) < 2 {
		ts.Fatalf("usage: exits STATUS COMMAND...")
	}
	err := ts.Exec(args[1], args[2:]...)
	status, ok := err.(interface{ ExitCode() int })
	if !ok || fmt.Sprint(status.ExitCode()) != args[0] {
		ts.Fatalf("%v: want exit status %s, got %v", args[1:], args[0], err)
	}
}

// startAgent starts a fake agent at the script's socket, which answers with files of the
// script. "agent STATUS.json..." gives the next status at each request, and then always the
// last one. While there is a file refuse.json, it refuses all other requests with it. It
// writes the requests to a file of that name, and makes the file counted at a status with flows.
func startAgent(ts *testscript.TestScript, _ bool, args []string) {
	a := &fakeAgent{dir: ts.Getenv("WORK"), statuses: args}
	listener, err := net.Listen("unix", ts.Getenv(config.EnvSocket))
	ts.Check(err)
	server := &http.Server{Handler: a.handler()}
	go func() { _ = server.Serve(listener) }()
	ts.Defer(func() { server.Close() })
}

// makeMember makes the data directory of a former member: member DIR. See leaveMember.
func makeMember(ts *testscript.TestScript, _ bool, args []string) {
	ts.Check(leaveMember(ts.MkAbs(args[0])))
}

// fakeAgent serves the API from the files in a script's directory, and notes the requests there.
type fakeAgent struct {
	dir string

	mu       sync.Mutex // guards statuses and the file requests
	statuses []string
}

func (a *fakeAgent) handler() http.Handler {
	mux := http.NewServeMux()
	mux.HandleFunc("/v1/senders", func(w http.ResponseWriter, _ *http.Request) { fmt.Fprint(w, "[]") })
	mux.HandleFunc("GET /v1/status", func(w http.ResponseWriter, r *http.Request) {
		a.mu.Lock()
		defer a.mu.Unlock()
		if r.URL.Query().Get("flows") != "false" {
			_ = os.WriteFile(filepath.Join(a.dir, "counted"), nil, 0o600)
		}
		a.file(w, a.statuses[0])
		if len(a.statuses) > 1 {
			a.statuses = a.statuses[1:]
		}
	})
	mux.HandleFunc("GET /v1/which", func(w http.ResponseWriter, r *http.Request) {
		if refusal, err := os.ReadFile(filepath.Join(a.dir, "refuse-"+r.URL.Query().Get("service")+".json")); err == nil {
			http.Error(w, string(refusal), http.StatusConflict)
		} else if a.note(w, "which "+r.URL.RawQuery) {
			a.file(w, "which.json")
		}
	})
	mux.HandleFunc("GET /v1/services", func(w http.ResponseWriter, _ *http.Request) { a.file(w, "definitions.json") })
	mux.HandleFunc("GET /v1/events", func(w http.ResponseWriter, _ *http.Request) { a.file(w, "events.json") })
	for name, path := range map[string]string{"reload": "/v1/reload", "plan": "/v1/apply/plan", "apply": "/v1/apply"} {
		mux.HandleFunc("POST "+path, func(w http.ResponseWriter, r *http.Request) {
			body, _ := io.ReadAll(r.Body)
			if !a.note(w, name+" "+string(body)) {
				return
			}
			if name == "apply" {
				_, _ = w.Write([]byte("{}"))
				return
			}
			a.file(w, name+".json")
		})
	}
	mux.HandleFunc("POST /v1/wish", func(w http.ResponseWriter, r *http.Request) {
		body, _ := io.ReadAll(r.Body)
		var wish api.WishRequest
		_ = json.Unmarshal(body, &wish)
		if wish.Node == "" {
			wish.Node = "n1"
		}
		if a.note(w, "wish "+string(body)) {
			_ = json.NewEncoder(w).Encode(map[string]string{"node": wish.Node})
		}
	})
	mux.HandleFunc("POST /v1/move", func(w http.ResponseWriter, r *http.Request) {
		body, _ := io.ReadAll(r.Body)
		if a.note(w, "move "+string(body)) {
			_, _ = w.Write([]byte("{}"))
		}
	})
	mux.HandleFunc("POST /v1/examine", func(w http.ResponseWriter, _ *http.Request) {
		if a.note(w, "examine") {
			a.file(w, "examine.json")
		}
	})
	for _, name := range []string{"forget", "seen"} {
		mux.HandleFunc("POST /v1/"+name, func(w http.ResponseWriter, r *http.Request) {
			body, _ := io.ReadAll(r.Body)
			if a.note(w, name+" "+string(body)) {
				_, _ = w.Write([]byte("{}"))
			}
		})
	}
	return mux
}

// note writes down a request. It refuses the request if there is a file refuse.json.
func (a *fakeAgent) note(w http.ResponseWriter, request string) (welcome bool) {
	a.mu.Lock()
	defer a.mu.Unlock()
	requests := filepath.Join(a.dir, "requests")
	before, _ := os.ReadFile(requests)
	_ = os.WriteFile(requests, append(before, strings.TrimSpace(request)+"\n"...), 0o600)
	refusal, err := os.ReadFile(filepath.Join(a.dir, "refuse.json"))
	if err != nil {
		return true
	}
	w.WriteHeader(http.StatusConflict)
	_, _ = w.Write(refusal)
	return false
}

func (a *fakeAgent) file(w http.ResponseWriter, name string) {
	data, err := os.ReadFile(filepath.Join(a.dir, name))
	if err != nil {
		http.Error(w, err.Error(), http.StatusInternalServerError)
		return
	}
	_, _ = w.Write(data)
}
