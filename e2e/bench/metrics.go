package main

import (
	"context"
	"errors"
	"fmt"
	"io"
	"slices"
	"strconv"
	"strings"

	"earshot/e2e/lab"
)

// pages is where agents have their page and their metrics, if they have any.
const pages = "127.0.0.1:7441"

// scrape asks each agent for its metrics, as Prometheus does.
func (c *cluster) scrape(ctx context.Context) error {
	for _, n := range c.Nodes {
		_, err := metricsOf(ctx, n)
		if err != nil {
			return err
		}
	}
	return nil
}

// metricsOf returns the metrics of a node that answers its clients.
func metricsOf(ctx context.Context, n *lab.Node) (string, error) {
	text, err := readMetrics(ctx, n)
	if err == nil && metric(text, "earshot_answering") != 1 {
		return "", fmt.Errorf("%s does not answer its clients", n.Name)
	}
	return text, err
}

func readMetrics(ctx context.Context, n *lab.Node) (string, error) {
	conn, err := n.Dial(ctx, "tcp", pages)
	if err != nil {
		return "", err
	}
	defer conn.Close()
	_, err = fmt.Fprint(conn, "GET /metrics HTTP/1.0\r\nHost: localhost\r\n\r\n")
	text, readErr := io.ReadAll(conn)
	err = errors.Join(err, readErr)
	if err == nil && !strings.HasPrefix(string(text), "HTTP/1.0 200 ") {
		err = fmt.Errorf("metrics of %s: %.200q", n.Name, text)
	}
	return string(text), err
}

// metric adds the series of a metric that have all these labels, such as `reason="foreign"`.
func metric(text, name string, labels ...string) (sum float64) {
	for line := range strings.Lines(text) {
		end := strings.IndexAny(line, "{ ")
		lacks := func(label string) bool { return !strings.Contains(line, label) }
		if end < 0 || line[:end] != name || slices.ContainsFunc(labels, lacks) {
			continue
		}
		fields := strings.Fields(line)
		value, _ := strconv.ParseFloat(fields[len(fields)-1], 64) // an agent writes only numbers there
		sum += value
	}
	return sum
}
