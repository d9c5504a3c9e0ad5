package main

import (
	"fmt"
	"strings"
)

// capacityPlot draws goodput over nodes as SVG.
func capacityPlot(rows []row) string {
	x, y := func(nodes int) int { return 60 * nodes }, func(f figure) int { return 290 - int(30*f) }
	var b strings.Builder
	text := func(x, y int, color string, what any) {
		fmt.Fprintf(&b, "<text x='%d' y='%d' fill='%s'>%v</text>\n", x, y, color, what)
	}
	b.WriteString("<svg xmlns='http://www.w3.org/2000/svg' width='700' height='330' font-family='sans-serif' font-size='13'>\n<rect width='700' height='330' fill='white'/>\n")
	text(40, 25, "black", fmt.Sprintf("Goodput in servers, with clients that offer %.0f %% of all capacity", 100*offered))
	for f := figure(0); f <= 8; f += 2 {
		fmt.Fprintf(&b, "<path d='M60 %d H480' stroke='#ddd'/>\n", y(f))
		text(40, y(f)+4, "#555", f)
	}
	for _, nodes := range capacityNodes {
		text(x(nodes)-4, 310, "#555", nodes)
	}
	text(495, 310, "#555", "nodes")
	label := 0
	for _, line := range []struct {
		row, width int
		color      string
	}{{haproxyEqual, 6, "#d98f00"}, {earshotEqual, 2, "#0057a8"}, {earshotSkewed, 2, "#3d94cf"}, {keepalivedEqual, 2, "#777"}} {
		r, points := rows[line.row], ""
		for i, nodes := range capacityNodes {
			points += fmt.Sprintf("%d,%d ", x(nodes), y(r.Values[i]))
		}
		fmt.Fprintf(&b, "<polyline points='%s' fill='none' stroke='%s' stroke-width='%d'/>\n", points, line.color, line.width)
		last := r.Values[len(capacityNodes)-1]
		label = max(y(last)-4, label+16) // lines may end at one point
		text(490, label, line.color, r.Name+": "+last.text(1))
	}
	return b.String() + "</svg>\n"
}
