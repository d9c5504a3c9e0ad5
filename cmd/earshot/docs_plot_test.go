//go:build !race

package main

import (
	"cmp"
	"fmt"
	"math"
	"slices"
	"strings"
	"testing"
)

// A curve is a row of the table of capacity.
type curve struct {
	row, color string
	width      int
	goodput    []float64 // for each number of nodes
}

func (c curve) end() float64 { return c.goodput[len(c.goodput)-1] }

func TestThePlotShowsTheFigures(t *testing.T) {
	capacity := resultsIn(t, figuresPage+"#Capacity")
	columns := capacity[0][1:]
	// HAProxy's curves are wide and come first, so that Earshot's do not hide them.
	curves := []curve{
		{row: "HAProxy with `leastconn`", color: "#d98f00", width: 6},
		{row: "HAProxy, skewed", color: "#b35900", width: 4},
		{row: "Earshot", color: "#0057a8", width: 2},
		{row: "Earshot, skewed", color: "#3d94cf", width: 2},
		{row: "keepalived", color: "#777", width: 2},
	}
	for i, c := range curves {
		for _, column := range columns {
			curves[i].goodput = append(curves[i].goodput, capacity.at(t, c.row, column)[0])
		}
	}
	followsFigures(t, "../../docs/capacity.svg", capacityPlot(quantities(t, strings.Join(columns, " ")), curves))
}

// capacityPlot draws goodput over nodes as SVG.
func capacityPlot(nodes []float64, curves []curve) string {
	x := func(nodes float64) int { return int(60 * nodes) }
	y := func(goodput float64) int { return 290 - int(math.Round(30*goodput)) }
	var b strings.Builder
	text := func(x, y int, color string, what any) {
		fmt.Fprintf(&b, "<text x='%d' y='%d' fill='%s'>%v</text>\n", x, y, color, what)
	}
	b.WriteString("<svg xmlns='http://www.w3.org/2000/svg' width='700' height='330' font-family='sans-serif' font-size='13'>\n")
	b.WriteString("<rect width='700' height='330' fill='white'/>\n")
	text(40, 25, "black", "Goodput, as a multiple of one server's capacity")
	for goodput := 0.0; goodput <= 8; goodput += 2 {
		fmt.Fprintf(&b, "<path d='M60 %d H480' stroke='#ddd'/>\n", y(goodput))
		text(40, y(goodput)+4, "#555", goodput)
	}
	for _, count := range nodes {
		text(x(count)-4, 310, "#555", count)
	}
	text(495, 310, "#555", "nodes")
	for _, c := range curves {
		var points []string
		for i, count := range nodes {
			points = append(points, fmt.Sprintf("%d,%d", x(count), y(c.goodput[i])))
		}
		fmt.Fprintf(&b, "<polyline points='%s' fill='none' stroke='%s' stroke-width='%d'/>\n", strings.Join(points, " "), c.color, c.width)
	}
	highestFirst := func(a, b curve) int { return cmp.Compare(b.end(), a.end()) }
	label := 0
	for _, c := range slices.SortedStableFunc(slices.Values(curves), highestFirst) {
		label = max(y(c.end())-4, label+16) // curves may end at one point
		text(490, label, c.color, fmt.Sprintf("%s: %.1f", strings.ReplaceAll(c.row, "`", ""), c.end()))
	}
	return b.String() + "</svg>\n"
}
