package e2e

import (
	"bufio"
	"context"
	"crypto/rand"
	"errors"
	"fmt"
	"io"
	"net"
	"net/http"
	"net/netip"
	"net/smtp"
	"strings"
	"sync"
	"testing"
	"time"

	"codeberg.org/miekg/dns"

	"earshot/e2e/lab"
)

// A visitor is one client of a real server.
type visitor struct {
	host     *lab.Client
	from, to netip.Addr
}

// A visit uses a service once. It returns nil if the client was served.
type visit func(visitor) error

const (
	// visitors is so many that each of two nodes has some of them.
	visitors   = 24
	visitLimit = 2 * time.Second
)

// with connects to a port and calls f. UDP comes from a fixed port, so that each client stays one flow,
// which has to leave a failed server.
func (v visitor) with(network string, port uint16, f func(net.Conn) error) error {
	d := net.Dialer{Timeout: visitLimit, LocalAddr: net.TCPAddrFromAddrPort(netip.AddrPortFrom(v.from, 0))}
	if network == "udp" {
		d.LocalAddr = net.UDPAddrFromAddrPort(netip.AddrPortFrom(v.from, 40000))
	}
	var conn net.Conn
	err := v.host.Do(func() (err error) {
		conn, err = d.Dial(network, netip.AddrPortFrom(v.to, port).String())
		return err
	})
	if err != nil {
		return err
	}
	defer conn.Close()
	if err := conn.SetDeadline(time.Now().Add(visitLimit)); err != nil {
		return err
	}
	return f(conn)
}

// getsPage expects a text on the start page.
func getsPage(port uint16, text string) visit {
	return func(v visitor) error {
		return v.with("tcp", port, func(conn net.Conn) error {
			if _, err := io.WriteString(conn, "GET / HTTP/1.0\r\n\r\n"); err != nil {
				return err
			}
			answer, err := http.ReadResponse(bufio.NewReader(conn), nil)
			if err != nil {
				return err
			}
			defer answer.Body.Close()
			if page, err := io.ReadAll(answer.Body); err != nil || answer.StatusCode != http.StatusOK || !strings.Contains(string(page), text) {
				return errors.Join(fmt.Errorf("%s: %.100q", answer.Status, page), err)
			}
			return nil
		})
	}
}

// resolves asks for the name of the DNS recipes, by UDP and by TCP.
func resolves(v visitor) error {
	ask := func(conn net.Conn) error {
		c := dns.Client{Transport: &dns.Transport{ReadTimeout: visitLimit}}
		answer, _, err := c.ExchangeWithConn(context.Background(), dns.NewMsg("nas.home.arpa.", dns.TypeA), conn)
		if err == nil && (len(answer.Answer) != 1 || !strings.HasSuffix(answer.Answer[0].String(), "192.168.56.5")) {
			err = fmt.Errorf("the answer is %v", answer)
		}
		return err
	}
	return errors.Join(v.with("udp", 53, ask), v.with("tcp", 53, ask))
}

// relaysMail goes as far as an accepted recipient in another domain.
func relaysMail(v visitor) error {
	return v.with("tcp", 25, func(conn net.Conn) error {
		c, err := smtp.NewClient(conn, "relay")
		if err != nil {
			return err
		}
		return errors.Join(c.Mail("a@example.org"), c.Rcpt("b@example.net"), c.Quit())
	})
}

// logsTo sends a message by UDP and by TCP. Each must be stored on exactly one machine.
func logsTo(machines ...*machine) visit {
	send := func(v visitor, network string) error {
		text := rand.Text()
		err := v.with(network, 514, func(conn net.Conn) error {
			_, err := fmt.Fprintf(conn, "<14>Jan  1 00:00:00 client test: %s\n", text)
			return err
		})
		if err != nil {
			return err
		}
		return lab.Poll(context.Background(), visitLimit, func() error {
			stored := 0
			for _, m := range machines {
				stored += strings.Count(m.file("/var/log/remote.log"), text)
			}
			if stored != 1 {
				return fmt.Errorf("a message by %s is stored %d times", network, stored)
			}
			return nil
		})
	}
	return func(v visitor) error { return errors.Join(send(v, "udp"), send(v, "tcp")) }
}

// allServed waits for a round in which every client is served.
func allServed(t *testing.T, what string, clients []visitor, use visit) {
	t.Helper()
	took := lab.Eventually(t, time.Minute, what+": all clients are served", func() error {
		errs := make([]error, len(clients))
		var round sync.WaitGroup
		for i, v := range clients {
			round.Go(func() { errs[i] = use(v) })
		}
		round.Wait()
		return errors.Join(errs...)
	})
	t.Logf("%s: all clients are served after %v", what, took.Round(time.Millisecond))
}

// visitorsOf are clients of the usual virtual IP.
func visitorsOf(l *lab.Lab) []visitor {
	var all []visitor
	for _, from := range l.Clients[0].SourceList(visitors) {
		all = append(all, visitor{l.Clients[0], from, serviceAddr})
	}
	return all
}
