package console

import (
	"fmt"
	"math"
	"strconv"
	"time"

	"google.golang.org/grpc/codes"
	"google.golang.org/grpc/status"
)

// chartsData is the data of the template "charts".
type chartsData struct {
	Ranges []link
	Ago    string // the time at the left edge
	All    []chart
}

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

// timeRange returns the range in the page's address.
func (p *page) timeRange() (timeRange, error) {
	name := p.r.FormValue("range")
	for i, r := range timeRanges {
		if name == r.name || name == "" {
			return timeRange(i), nil
		}
	}
	return 0, status.Errorf(codes.InvalidArgument, "%q is no range; give 10m, 1h or 24h", short(name, 50))
}

func (p *page) charts(s *situation, timesTitle string) chartsData {
	d := chartsData{Ago: fmt.Sprintf(p.T["Ago"], timeRanges[s.charted].words)}
	query := p.r.URL.Query()
	query.Del("notice")
	for i, r := range timeRanges {
		query.Set("range", r.name)
		d.Ranges = append(d.Ranges, link{r.words, p.r.URL.Path + "?" + query.Encode(), timeRange(i) == s.charted})
	}
	shown := series{sumOfPoints(s.recents, s.charted), timeRanges[s.charted].whole}
	if len(shown.points) == 1 { // a line needs two
		shown.points = []point{{timeRanges[s.charted].step, shown.points[0].values}, shown.points[0]}
	}
	seconds := func(s float64) string { return p.duration(time.Duration(s * float64(time.Second))) }
	d.All = []chart{
		shown.draw(p.T["TasksPerSecond"], 1, p.decimal, []line{
			{Name: p.T["In"], Class: "waiting", of: inRate}, {Name: p.T["Out"], Class: "running", of: outRate}, {Name: p.T["Failed"], Class: "failed", of: failureRate},
		}),
		shown.draw(p.T["Tasks"], 1, p.decimal, []line{
			{Name: p.T["Queued"], Class: "waiting", of: queuedTasks}, {Name: p.T["Running"], Class: "running", of: runningTasks},
		}),
		shown.draw(timesTitle, 0.001, seconds, []line{
			{Name: p.T["Wait"], Class: "waiting", of: waitSeconds}, {Name: p.T["RunTime"], Class: "running", of: runSeconds},
		}),
	}
	return d
}

// series is the points of a time.
type series struct {
	points []point
	whole  time.Duration
}

// draw fills in the lines, on a common scale from 0 to at least top.
func (s series) draw(title string, top float64, format func(float64) string, lines []line) chart {
	points := s.points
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
			x := chartWidth * max(0, 1-p.age.Seconds()/s.whole.Seconds())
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
