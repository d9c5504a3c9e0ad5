package render

import (
	"cmp"
	"fmt"
	"maps"
	"math"
	"slices"
	"strconv"
	"strings"
	"time"

	"earshot/coordinator/protocol"
	"earshot/coordinator/server/web"
)

// traffic writes the new connections per second, and the bit rates from and to clients.
func traffic(r *protocol.Rates) (connections, in, out string) {
	if r == nil {
		return "-", "-", "-"
	}
	bits := func(bytes float64) string {
		number, prefix := scaled(8 * bytes)
		return number + " " + prefix + "bit/s"
	}
	return short(r.Connections), bits(r.BytesIn), bits(r.BytesOut)
}

// short writes a rate in at most five characters.
func short(rate float64) string {
	number, prefix := scaled(rate)
	return number + prefix
}

// scaled returns a number with two or three significant digits, and its SI prefix.
func scaled(n float64) (number, prefix string) {
	for _, next := range []string{"k", "M", "G", "T"} {
		if n >= 999.5 {
			n, prefix = n/1000, next
		}
	}
	if n < 10 || n < 100 && prefix != "" {
		return strconv.FormatFloat(math.Round(n*10)/10, 'f', -1, 64), prefix
	}
	return strconv.FormatFloat(n, 'f', 0, 64), prefix
}

// chartData is a chart in which the nodes' rates are stacked, so that its top edge is the service's.
type chartData struct {
	Width, Height int
	Top, Half     string // labels of the vertical axis
	Times         []string
	Grid          string
	Areas         []chartArea
	Label         string // for screen readers
}

type chartArea struct{ Node, Color, Points string }

const (
	chartHeight = 200
	// minChart is the shortest time that a chart spans. The chart of an agent that has just started grows from there.
	minChart = 2 * time.Minute
)

// chartOf draws a chart; nil if it has no traffic. A node without a color has left the cluster.
func chartOf(c web.Chart, colors map[string]string) *chartData {
	var totals []float64
	for _, rates := range c.Nodes {
		totals = append(totals, make([]float64, max(len(rates)-len(totals), 0))...)
		for i, rate := range rates {
			totals[i] += rate
		}
	}
	if len(totals) == 0 || slices.Max(totals) <= 0 {
		return nil
	}
	unit := int(minChart / c.Step)
	width, top := min((len(totals)+unit-1)/unit*unit, c.Points), roundUp(slices.Max(totals))
	span := time.Duration(width) * c.Step
	d := &chartData{
		Width: width, Height: chartHeight, Top: short(top), Half: short(top / 2),
		Times: []string{fmt.Sprintf("%.0f min ago", span.Minutes()), fmt.Sprintf("%.0f min ago", span.Minutes()/2), "now"},
		Grid:  fmt.Sprintf("M0 1H%[1]dM0 %[2]dH%[1]dM0 %[3]dH%[1]d", width, chartHeight/2, chartHeight-1),
		Label: fmt.Sprintf("New connections per second in the last %.0f minutes: %s now, %s at the peak",
			span.Minutes(), short(totals[len(totals)-1]), short(slices.Max(totals))),
	}
	// Each area reaches down to the axis and lies behind the areas of the nodes before it, so there are no seams.
	for _, node := range slices.Backward(slices.Sorted(maps.Keys(c.Nodes))) {
		d.Areas = append(d.Areas, chartArea{Node: node, Color: cmp.Or(colors[node], "n7"), Points: outline(totals, top, width)})
		for i, rate := range c.Nodes[node] {
			totals[i] -= rate
		}
	}
	return d
}

// outline returns the corners of the area below some values, which end at the right edge. A value is the
// average of the step before it, so the first one is drawn twice.
func outline(values []float64, top float64, width int) string {
	var out strings.Builder
	left := width - len(values)
	fmt.Fprintf(&out, "%d,%d %d,%[2]d", width, chartHeight, left)
	for i, v := range slices.Concat(values[:1], values) {
		fmt.Fprintf(&out, " %d,%.0f", left+i, chartHeight*(1-v/top))
	}
	return out.String()
}

// roundUp returns a round number that is not below n, and whose half is round too.
func roundUp(n float64) float64 {
	power := math.Pow(10, math.Floor(math.Log10(max(n, 1))))
	for _, factor := range []float64{1, 2, 3, 4, 6, 8} {
		if n <= factor*power {
			return factor * power
		}
	}
	return 10 * power
}
