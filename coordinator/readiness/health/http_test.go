package health

import (
	"crypto/tls"
	"fmt"
	"io"
	"log"
	"net"
	"net/http"
	"net/http/httptest"
	"runtime"
	"strings"
	"testing"
)

// page is a server of a real HTTP library.
func page(t *testing.T, handler http.HandlerFunc) *httptest.Server {
	t.Helper()
	s := httptest.NewServer(handler)
	t.Cleanup(s.Close)
	return s
}

func TestHTTPFindsAWordInAPage(t *testing.T) {
	there := true
	s := page(t, func(w http.ResponseWriter, r *http.Request) {
		if r.URL.Path != "/alive.html" || !there {
			http.NotFound(w, r)
			return
		}
		fmt.Fprintln(w, "<html>foobar3000</html>")
	})
	check := Spec{Kind: kindHTTP, Target: s.URL + "/alive.html", Expect: "foobar3000"}
	judges(t, check, "")
	check.Expect = "/foobar[0-9]{4}</"
	judges(t, check, "")
	check.Expect = "foobar4000"
	judges(t, check, `does not contain "foobar4000"`)
	check.Expect = "/^foobar/"
	judges(t, check, "does not match /^foobar/")
	there = false
	judges(t, check, "status is 404, not 200-299")
	check.Status, check.Expect = "404", ""
	judges(t, check, "")
}

func TestHTTPAsksAsItIsTold(t *testing.T) {
	var got *http.Request
	s := page(t, func(w http.ResponseWriter, r *http.Request) {
		got = r
		w.Header().Set("Location", "/elsewhere")
		if r.URL.Path == "/" {
			w.WriteHeader(http.StatusFound)
		}
	})
	judges(t, Spec{Kind: kindHTTP, Target: s.URL + "/?a=b", Method: "HEAD", Host: "shop.example", Status: "301-302,307"}, "")
	if got.Method != "HEAD" || got.Host != "shop.example" || got.URL.RawQuery != "a=b" || !got.Close {
		t.Errorf("%s %s of host %s, close %v", got.Method, got.URL, got.Host, got.Close)
	}
	judges(t, Spec{Kind: kindHTTP, Target: s.URL + "/"}, "status is 302")
	judges(t, Spec{Kind: kindHTTP, Target: s.URL + "/", Redirects: true}, "")
	round := page(t, func(w http.ResponseWriter, r *http.Request) { http.Redirect(w, r, r.URL.Path, http.StatusFound) })
	judges(t, Spec{Kind: kindHTTP, Target: round.URL, Redirects: true}, "redirects")
}

func TestHTTPSLooksAtTheCertificate(t *testing.T) {
	s := httptest.NewUnstartedServer(http.HandlerFunc(func(w http.ResponseWriter, _ *http.Request) { fmt.Fprint(w, "fine") }))
	s.Config.ErrorLog = log.New(io.Discard, "", 0)
	s.StartTLS()
	t.Cleanup(s.Close)
	judges(t, Spec{Kind: kindHTTPS, Target: s.URL, Expect: "fine"}, "certificate")
	judges(t, Spec{Kind: kindHTTPS, Target: s.URL, Expect: "fine", Unproved: true}, "")
	plain := strings.Replace(s.URL, "https:", "http:", 1)
	judges(t, Spec{Kind: kindHTTP, Target: plain}, "status is 400")
}

// Whatever a server does, the verdict is right and comes in time.
func TestHTTPServersThatMisbehave(t *testing.T) {
	const head = "HTTP/1.1 200 OK\r\nContent-Length: 100\r\n\r\n"
	for name, tt := range map[string]struct {
		spec Spec
		want string
	}{
		"answers":               {Spec{Target: listen(t, says("HTTP/1.0 200 OK\r\n\r\nfoobar3000"))}, ""},
		"refuses":               {Spec{Target: refusing(t)}, "connection refused"},
		"hangs":                 {short(Spec{Target: listen(t, hangs)}), "no complete answer in time"},
		"hangs in the header":   {short(Spec{Target: listen(t, stops("HTTP/1.1 200 OK\r\nServer:"))}), "no complete answer in time"},
		"hangs in the body":     {short(Spec{Target: listen(t, stops(head+"foobar3000"))}), "no complete answer in time"},
		"takes no connection":   {short(Spec{Target: deaf(t)}), "no complete answer in time"},
		"closes at once":        {Spec{Target: listen(t, heeds)}, "closed the connection"},
		"resets":                {Spec{Target: listen(t, resetsARequest)}, "connection reset"},
		"dies in the body":      {Spec{Target: listen(t, says(head+"foobar3000"))}, "closed the connection"},
		"garbage":               {Spec{Target: listen(t, says("\x00\x01\x02\x03\xff foobar3000\r\n\r\n"))}, "malformed HTTP"},
		"another protocol":      {Spec{Target: listen(t, says("220 mail.example ESMTP\r\n"))}, "malformed HTTP"},
		"an endless header":     {Spec{Target: listen(t, endless("HTTP/1.1 200 OK\r\n", "X: y\r\n"))}, "headers exceeded 65536 bytes"},
		"an endless first line": {Spec{Target: listen(t, endless("HTTP/1.1 ", "2"))}, "headers exceeded 65536 bytes"},
		"an endless body":       {Spec{Target: listen(t, endless("HTTP/1.1 200 OK\r\n\r\nfoobar3000", "x"))}, "longer than 1024 KiB"},
		"continues for ever":    {Spec{Target: listen(t, endless("", "HTTP/1.1 100 Continue\r\n\r\n"))}, "headers exceeded 65536 bytes"},
	} {
		t.Run(name, func(t *testing.T) {
			tt.spec.Kind, tt.spec.Target, tt.spec.Expect = kindHTTP, "http://"+tt.spec.Target+"/alive.html", "foobar3000"
			judges(t, tt.spec, tt.want)
		})
	}
}

// heeds takes one request and closes.
func heeds(conn net.Conn) { _, _ = conn.Read(make([]byte, 1024)) }

// resetsARequest waits for the request. An earlier reset may go to the client's write, and its read sees EOF.
func resetsARequest(conn net.Conn) {
	heeds(conn)
	resets(conn)
}

// An endless answer needs no more memory than the bound.
func TestHTTPMemoryIsBounded(t *testing.T) {
	spec := Spec{Kind: kindHTTP, Target: "http://" + listen(t, endless("HTTP/1.1 200 OK\r\n\r\n", "x")), Expect: "foobar3000"}
	var before, after runtime.MemStats
	runtime.ReadMemStats(&before)
	const times = 10
	for range times {
		judges(t, spec, "longer than")
	}
	runtime.ReadMemStats(&after)
	if each := (after.TotalAlloc - before.TotalAlloc) / times; each > 8*maxAnswer {
		t.Errorf("one look at an endless page takes %d KiB", each>>10)
	}
}

// The name in host is that of the first server. Another one that it redirects to has its own.
func TestARedirectToAnotherServersCertificate(t *testing.T) {
	asked := make(chan string, 1)
	second := httptest.NewUnstartedServer(http.HandlerFunc(func(http.ResponseWriter, *http.Request) {}))
	second.TLS = &tls.Config{GetConfigForClient: func(hello *tls.ClientHelloInfo) (*tls.Config, error) {
		asked <- hello.ServerName
		return nil, nil
	}}
	second.StartTLS()
	defer second.Close()
	first := httptest.NewTLSServer(http.RedirectHandler(second.URL, http.StatusFound))
	defer first.Close()
	judges(t, Spec{Kind: kindHTTPS, Target: first.URL, Host: "www.example", Redirects: true, Unproved: true}, "")
	if name := <-asked; name != "" {
		t.Errorf("the second server is asked for the certificate of %s", name)
	}
}
