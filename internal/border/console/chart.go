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
	Ranges       []link
	Ago, HalfAgo string // the times at the left edge and in the middle
	All          []chart
}

// chart is a chart in the template "charts". Top is the value at its upper edge.
type chart struct {
	Title, Top, Middle string
	// Values has a line for each point, for the script: its X, its age and the value of each line, between bars.
	Values string
	Lines  []line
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
func (rq request) timeRange() (timeRange, error) {
	name := rq.r.FormValue("range")
	for i, r := range timeRanges {
		if name == r.name || name == "" {
			return timeRange(i), nil
		}
	}
	return 0, status.Errorf(codes.InvalidArgument, "%q is no range; give 10m, 1h or 24h", short(name, 50))
}

func (p *page) charts(s *situation, timesTitle string) chartsData {
	d := chartsData{Ago: fmt.Sprintf(p.T["Ago"], timeRanges[s.charted].words), HalfAgo: fmt.Sprintf(p.T["Ago"], p.duration(timeRanges[s.charted].whole/2))}
	query := p.r.URL.Query()
	for i, r := range timeRanges {
		query.Set("range", r.name)
		d.Ranges = append(d.Ranges, link{r.words, p.r.URL.Path + "?" + query.Encode(), timeRange(i) == s.charted})
	}
	shown := series{sumOfPoints(s.recents, s.charted), timeRanges[s.charted].whole}
	if len(shown.points) == 1 { // a line needs two
		shown.points = []point{{timeRanges[s.charted].step, shown.points[0].values}, shown.points[0]}
	}
	duration := func(seconds float64) time.Duration { return time.Duration(math.Round(seconds * float64(time.Second))) }
	tasks := unit{p.decimal, roundUp}
	seconds := unit{func(s float64) string { return p.duration(duration(s)) }, func(s float64) float64 { return roundUpTime(duration(s)).Seconds() }}
	d.All = []chart{
		shown.draw(p.T["TasksPerSecond"], tasks, []line{
			{Name: p.T["In"], Class: "waiting", of: inRate}, {Name: p.T["Out"], Class: "running", of: outRate}, {Name: p.T["Failed"], Class: "failed", of: failureRate},
		}),
		shown.draw(p.T["Tasks"], tasks, []line{
			{Name: p.T["Queued"], Class: "waiting", of: queuedTasks}, {Name: p.T["Running"], Class: "running", of: runningTasks},
		}),
		shown.draw(timesTitle, seconds, []line{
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

// unit has the functions that format the values of a chart, and round one up for its axis.
type unit struct {
	format func(float64) string
	round  func(float64) float64
}

// draw fills in the lines, on a common scale that begins at 0.
func (s series) draw(title string, u unit, lines []line) chart {
	points, top := s.points, 0.0
	for _, l := range lines {
		for _, p := range points {
			top = max(top, p.values[l.of])
		}
	}
	top = 2 * u.round(top/2)
	for i := range lines {
		l := &lines[i]
		var b []byte
		for _, p := range points {
			y := chartHeight * (1 - p.values[l.of]/top)
			b = append(strconv.AppendInt(b, s.x(p), 10), ',')
			b = append(strconv.AppendInt(b, int64(y+0.5), 10), ' ')
		}
		l.Points, l.Last = string(b), "–"
		if len(points) > 0 {
			l.Last = u.format(points[len(points)-1].values[l.of])
		}
	}
	var values []byte
	for _, p := range points {
		values = fmt.Appendf(values, "%d|%d", s.x(p), p.age.Milliseconds())
		for _, l := range lines {
			values = append(append(values, '|'), u.format(p.values[l.of])...)
		}
		values = append(values, '\n')
	}
	return chart{title, u.format(top), u.format(top / 2), string(values), lines}
}

func (s series) x(p point) int64 {
	return int64(chartWidth*max(0, 1-p.age.Seconds()/s.whole.Seconds()) + 0.5)
}

// roundUp rounds a number up to 1, 2, 3 or 5 times a power of ten, and to at least 1.
func roundUp(v float64) float64 {
	power := math.Pow10(int(math.Log10(max(v, 1))))
	for _, times := range []float64{1, 2, 3, 5} {
		if v <= times*power {
			return times * power
		}
	}
	return 10 * power
}

// roundUpTime rounds a duration up to a round number of milliseconds, seconds, minutes, hours or days.
func roundUpTime(d time.Duration) time.Duration {
	of := time.Millisecond
	for _, larger := range []time.Duration{time.Second, time.Minute, time.Hour, 24 * time.Hour} {
		if d > larger/2 {
			of = larger
		}
	}
	return of * time.Duration(roundUp(float64(d)/float64(of)))
}
