package health

import (
	"cmp"
	"context"
	"crypto/tls"
	"errors"
	"fmt"
	"net"
	"net/http"
	"net/url"
	"strings"
	"sync"
)

// maxRedirects is how many redirects a check follows, if it does.
const maxRedirects = 5

func (b *builder) http() probe {
	s := b.spec
	key := string(b.spec.Kind)
	u, err := url.Parse(s.Target)
	switch {
	case err != nil || u.Host == "" || u.Hostname() == "":
		b.refuse(key, "%q is not a URL (write it as in %s://127.0.0.1/alive.html)", s.Target, key)
	case u.Scheme != key:
		b.refuse(key, "%q does not begin with %s://", s.Target, key)
	}
	s.Method = cmp.Or(s.Method, http.MethodGet)
	if strings.Trim(s.Method, "ABCDEFGHIJKLMNOPQRSTUVWXYZ") != "" {
		b.refuse("method", "%q is not a method (use GET, HEAD, OPTIONS)", s.Method)
	}
	if strings.ContainsAny(s.Host, " /\t\r\n") {
		b.refuse("host", "%q is not a host", s.Host)
	}
	return httpCheck{s, b.statuses("200-299", 599), b.expect(), b.check.served}.probe()
}

// httpCheck is a request to an HTTP server, and the response that a healthy server gives.
type httpCheck struct {
	Spec
	statuses statuses
	expect   expectation
	served   func() Service
}

// probe opens a new connection each time: an old connection does not show whether the server accepts others.
func (q httpCheck) probe() probe {
	client := &http.Client{CheckRedirect: q.redirect, Transport: &http.Transport{
		DialContext:       writeFirst(dialer().DialContext),
		DialTLSContext:    writeFirst(q.dialTLS),
		DisableKeepAlives: true, DisableCompression: true, MaxResponseHeaderBytes: maxHeader,
	}}
	return func(ctx context.Context) error {
		err := q.ask(ctx, client, q.Method)
		bodiless := q.Method == http.MethodHead || q.Method == http.MethodOptions
		roleUntold := bodiless && errors.As(err, &wrongAnswer{}) && q.served().AsksRole && !saysReplica(err)
		if !roleUntold {
			return err
		}
		// Patroni tells its role only in the body.
		withBody := q.ask(ctx, client, http.MethodGet)
		if saysReplica(withBody) {
			return withBody
		}
		return err
	}
}

func (q httpCheck) ask(ctx context.Context, client *http.Client, method string) error {
	request, err := http.NewRequestWithContext(ctx, method, q.Target, http.NoBody)
	if err != nil {
		return err
	}
	request.Host = q.Host
	request.Header.Set("User-Agent", "earshot-check")
	answer, err := client.Do(request)
	if err != nil {
		return plainHTTPError(plainNetError(ctx, err))
	}
	defer answer.Body.Close()
	return q.judge(ctx, answer)
}

// plainHTTPError leaves out the URL, which is in the name of the check, and names of the library.
func plainHTTPError(err error) error {
	if wrapped, ok := errors.AsType[*url.Error](err); ok {
		err = wrapped.Err
	}
	if dead(err) || late(err) {
		return err
	}
	if isAlert(err) {
		return rejection{err}
	}
	text := err.Error()
	for _, part := range []string{"HTTP/1.x transport connection broken: ", "Transport failed to read from server: ", "net/http: "} {
		text = strings.ReplaceAll(text, part, "")
	}
	return errors.New(text)
}

// dialTLS makes a TLS connection. The certificate must be for Host, if that is set: but after a
// redirect to another server, for that server's own name.
func (q httpCheck) dialTLS(ctx context.Context, network, address string) (net.Conn, error) {
	secure := tls.Dialer{NetDialer: dialer(), Config: &tls.Config{InsecureSkipVerify: q.Unproved}} // as configured
	if u, err := url.Parse(q.Target); err == nil && address == net.JoinHostPort(u.Hostname(), cmp.Or(u.Port(), "443")) {
		secure.Config.ServerName = q.Host
		if host, _, err := net.SplitHostPort(q.Host); err == nil {
			secure.Config.ServerName = host
		}
	}
	return secure.DialContext(ctx, network, address)
}

func (q httpCheck) redirect(_ *http.Request, via []*http.Request) error {
	switch {
	case !q.Redirects:
		return http.ErrUseLastResponse
	case len(via) > maxRedirects:
		return fmt.Errorf("more than %d redirects", maxRedirects)
	}
	return nil
}

// judge reads the whole answer: a server may die while it sends one.
func (q httpCheck) judge(ctx context.Context, answer *http.Response) error {
	if !q.statuses.have(answer.StatusCode) {
		return q.wrongStatus(answer)
	}
	body, err := readBounded(answer.Body, maxAnswer, "the answer")
	if err != nil {
		return plainNetError(ctx, err)
	}
	return q.expect.inAnswer(body, "the answer")
}

// wrongStatus waits for the body only if that may tell a role.
func (q httpCheck) wrongStatus(answer *http.Response) error {
	err := fmt.Errorf("status is %d, not %s", answer.StatusCode, q.statuses)
	switch {
	case q.served().AsksRole:
	case rejectsRequest(answer.StatusCode):
		return rejection{err}
	default:
		return err
	}
	body, _ := readBounded(answer.Body, maxContent, "the answer") // a broken body tells nothing
	pgsqlchkStandby := answer.StatusCode == http.StatusPartialContent
	return wrongAnswer{error: err, text: string(body), signal: pgsqlchkStandby}
}

type dialFunc = func(ctx context.Context, network, address string) (net.Conn, error)

// writeFirst makes connections that are read only after the first write. A server that is
// no HTTP server may speak first, and the library would log what it says.
func writeFirst(dial dialFunc) dialFunc {
	return func(ctx context.Context, network, address string) (net.Conn, error) {
		conn, err := dial(ctx, network, address)
		if err != nil {
			return nil, err
		}
		asked := make(chan struct{})
		return &writeFirstConn{conn, asked, sync.OnceFunc(func() { close(asked) })}, nil
	}
}

type writeFirstConn struct {
	net.Conn
	asked <-chan struct{}
	ask   func() // closes asked
}

func (c *writeFirstConn) Write(p []byte) (int, error) {
	defer c.ask()
	return c.Conn.Write(p)
}

func (c *writeFirstConn) Read(p []byte) (int, error) {
	<-c.asked
	return c.Conn.Read(p)
}

func (c *writeFirstConn) Close() error {
	defer c.ask()
	return c.Conn.Close()
}
