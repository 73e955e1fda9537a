package console

import (
	"math"
	"strconv"
	"time"
)

// chart is a chart in the template "charts". Top is the value at its upper edge.
type chart struct {
	Title, Top string
	Lines      []line
}

// line is a line of a chart. Last is its newest value.
type line struct {
	Name, Class  string
	of           quantity
	Points, Last string
}

// The size of a chart, as in the template's viewBox.
const chartWidth, chartHeight = 600, 100

func (p *page) charts(points []point, timesTitle string) []chart {
	seconds := func(s float64) string { return p.duration(time.Duration(s * float64(time.Second))) }
	return []chart{
		draw(p.T["TasksPerSecond"], points, 1, p.decimal, []line{
			{Name: p.T["In"], Class: "waiting", of: inRate}, {Name: p.T["Out"], Class: "running", of: outRate}, {Name: p.T["Failed"], Class: "failed", of: failureRate},
		}),
		draw(p.T["Tasks"], points, 1, p.decimal, []line{
			{Name: p.T["Queued"], Class: "waiting", of: queuedTasks}, {Name: p.T["Running"], Class: "running", of: runningTasks},
		}),
		draw(timesTitle, points, 0.001, seconds, []line{
			{Name: p.T["Wait"], Class: "waiting", of: waitSeconds}, {Name: p.T["RunTime"], Class: "running", of: runSeconds},
		}),
	}
}

// draw fills in the lines, on a common scale from 0 to at least top.
func draw(title string, points []point, top float64, format func(float64) string, lines []line) chart {
	for _, l := range lines {
		for _, p := range points {
			top = max(top, p.values[l.of])
		}
	}
	top = roundUp(top)
	for i := range lines {
		l := &lines[i]
		var b []byte
		for _, p := range points {
			x := chartWidth * max(0, 1-p.age.Seconds()/historyTime.Seconds())
			y := chartHeight * (1 - p.values[l.of]/top)
			b = append(strconv.AppendInt(b, int64(x+0.5), 10), ',')
			b = append(strconv.AppendInt(b, int64(y+0.5), 10), ' ')
		}
		l.Points, l.Last = string(b), "–"
		if len(points) > 0 {
			l.Last = format(points[len(points)-1].values[l.of])
		}
	}
	return chart{title, format(top), lines}
}

// roundUp rounds a positive number up to 1, 2 or 5 times a power of ten.
func roundUp(v float64) float64 {
	unit := math.Pow10(int(math.Floor(math.Log10(v))))
	for _, times := range []float64{1, 2, 5} {
		if v <= times*unit {
			return times * unit
		}
	}
	return 10 * unit
}
