package web

import (
	"context"
	"encoding/json"
	"fmt"
	"net/http"
	"net/netip"
	"strings"
	"time"

	"earshot/coordinator/api"
	"earshot/coordinator/event"
	"earshot/coordinator/status"
	"earshot/coordinator/status/metrics"
	"earshot/internal/text/jsonmap"
	"earshot/internal/text/plain"
	"earshot/internal/text/secret"
)

// Site is the node that the pages are about.
type Site interface {
	// Status asks all nodes how the cluster is.
	Status(ctx context.Context) api.Status
	// Metrics returns this node's metrics, as text for Prometheus.
	Metrics() []byte
	// Health returns nil if the node does its part now, else why not.
	Health() error
	// Ready returns nil if the node takes new clients of all services, else why not.
	Ready() error
	// Names are further host names by which this node may be asked, in lower case.
	Names() []string
	// Exposed reports whether an address of this machine is one for the cluster's clients.
	Exposed(local netip.AddrPort) bool
	// Which says by service which node answers a client.
	Which(client netip.Addr) map[string]You
	// History has the latest events, and the traffic of the last minutes.
	History() History
}

// Page writes the status for people.
type Page interface {
	HTML(s api.Status, you map[string]You, past History, now time.Time) []byte
	// Policy is what the browser may load and run for it.
	Policy() string
}

// You says who answers the one who asks for the status.
type You struct {
	Client string `json:"client"`
	// Bucket is missing where the client's ports count, too.
	Bucket *uint32 `json:"bucket,omitempty"`
	// Node owns the bucket; empty if no node does.
	Node string `json:"node,omitempty"`
	// From are the former owners. They may still have flows of the client.
	From []string `json:"from,omitempty"`
}

// pages answer requests.
type pages struct {
	node    string
	site    Site
	page    Page
	status  *shared[api.Status]
	events  *shared[[]event.Event]
	metrics *shared[[]byte]
}

// Pages answers requests about a node.
func Pages(node string, site Site, page Page) http.Handler {
	p := &pages{node: node, site: site, page: page, status: newShared[api.Status](), events: newShared[[]event.Event](), metrics: newShared[[]byte]()}
	mux := http.NewServeMux()
	mux.HandleFunc("/{$}", p.home)
	mux.HandleFunc("/status.json", p.statusJSON)
	mux.HandleFunc("/metrics", p.metricsText)
	mux.HandleFunc("/healthz", probe(site.Health, "answers"))
	mux.HandleFunc("/readyz", probe(site.Ready, "ready"))
	return p.guarded(mux)
}

// guarded refuses what the pages are not for, and tells browsers to trust them with nothing.
func (p *pages) guarded(next http.Handler) http.Handler {
	return http.HandlerFunc(func(w http.ResponseWriter, r *http.Request) {
		h := w.Header()
		h.Set("Content-Security-Policy", p.page.Policy())
		h.Set("X-Content-Type-Options", "nosniff")
		h.Set("Referrer-Policy", "no-referrer")
		h.Set("Cache-Control", "no-store")
		h.Set("Cross-Origin-Resource-Policy", "same-origin")
		if local, ok := wildcardAddress(r); ok && p.site.Exposed(local) {
			http.Error(w, "not served at a virtual IP: use the node's own address", http.StatusMisdirectedRequest)
			return
		}
		if !means(r.Host, p.node, p.site.Names()) {
			http.Error(w, "this is not "+printable(r.Host)+": ask for http://"+localAddress(r)+"/, or add the name to http_names", http.StatusMisdirectedRequest)
			return
		}
		if r.Method != http.MethodGet && r.Method != http.MethodHead {
			h.Set("Allow", "GET, HEAD")
			http.Error(w, "these pages can only be read", http.StatusMethodNotAllowed)
			return
		}
		next.ServeHTTP(w, r)
	})
}

// public is a text for anybody who reaches the pages. All texts but the metrics pass it, whose labels are only names.
func public(text string) string { return secret.Public(plain.Text(text)) }

// statusTimeout is how long a status may take. Whoever asks first may go away meanwhile; the others
// still want it.
const statusTimeout = 5 * time.Second

// look returns the status, and who answers the asker. It fails only if the asker is gone.
func (p *pages) look(r *http.Request) (api.Status, map[string]You, error) {
	s, err := p.status.get(r.Context(), func() api.Status {
		ctx, cancel := context.WithTimeout(context.WithoutCancel(r.Context()), statusTimeout)
		defer cancel()
		return jsonmap.Strings(p.site.Status(ctx), public).WithoutNulls()
	})
	client, _ := netip.ParseAddrPort(r.RemoteAddr)
	if ip := client.Addr().Unmap(); err == nil && ip.IsValid() && !ip.IsLoopback() {
		return s, judged(p.site.Which(ip), s), nil
	}
	return s, nil, err
}

// judged takes the node away where the status says that it does not serve the client.
func judged(all map[string]You, s api.Status) map[string]You {
	for service, you := range all {
		if you.Bucket != nil {
			w := status.Judged(api.Which{Service: service, Bucket: *you.Bucket, Node: you.Node, From: you.From}, s)
			you.Node, you.From = w.Node, w.From
			all[service] = you
		}
	}
	return all
}

func (p *pages) home(w http.ResponseWriter, r *http.Request) {
	s, you, err := p.look(r)
	if err != nil {
		return
	}
	past := p.site.History()
	past.Events, err = p.events.get(r.Context(), func() []event.Event { return jsonmap.Strings(past.Events, public) })
	if err != nil {
		return
	}
	w.Header().Set("Content-Type", "text/html; charset=utf-8")
	_, _ = w.Write(p.page.HTML(s, you, past, time.Now())) // it fails if the client is gone
}

func (p *pages) statusJSON(w http.ResponseWriter, r *http.Request) {
	s, you, err := p.look(r)
	if err != nil {
		return
	}
	w.Header().Set("Content-Type", "application/json")
	_ = json.NewEncoder(w).Encode(struct {
		api.Status
		You map[string]You `json:"you,omitempty"`
	}{s, you})
}

func (p *pages) metricsText(w http.ResponseWriter, r *http.Request) {
	text, err := p.metrics.get(r.Context(), p.site.Metrics)
	if err != nil {
		return
	}
	w.Header().Set("Content-Type", metrics.ContentType)
	_, _ = w.Write(text)
}

// probe answers 200 and a word if a check passes, else 503 and the reason.
func probe(check func() error, word string) http.HandlerFunc {
	return func(w http.ResponseWriter, _ *http.Request) {
		w.Header().Set("Content-Type", "text/plain; charset=utf-8")
		if err := check(); err != nil {
			w.WriteHeader(http.StatusServiceUnavailable)
			for line := range strings.SplitSeq(err.Error(), "\n") {
				fmt.Fprintln(w, public(line))
			}
			return
		}
		fmt.Fprintln(w, word)
	}
}
