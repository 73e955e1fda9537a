package commands

import (
	"cmp"
	"fmt"
	"slices"
	"strconv"
	"time"

	"reparto/client/admin"
	"reparto/internal/cli/display"
	"reparto/internal/text/timespan"
)

const workerFiguresLong = `The last columns compare each worker with the others of one function, which OF
names: the one with which it does worst, or else its busiest. --function chooses
it. SHARE is the worker's part of that function's recent tasks, ERRORS how many
of them were errors or timeouts, and RUN their mean time. RUN also says how many
times slower than the median worker a slow one is. --output json has the figures
of up to 20 functions. A narrow terminal leaves columns out; --wide shows all.`

// workerFiguresColumns returns the columns of workerFigures for a terminal of this width. A narrow one keeps those
// that show the odd worker, unless they are empty.
func workerFiguresColumns(width int) []display.Column {
	return []display.Column{
		{Head: "OF", Least: 8, Rank: 4}, {Head: "SHARE", Rank: 1}, {Head: "ERRORS", Rank: 1}, {Head: "RUN", Rank: 1},
		{Head: "LAST ERROR", Least: max(16, width/4-4), Rank: 2},
	}
}

// workerFigures returns the cells that compare a worker with its pool.
func (c *caller) workerFigures(w admin.Worker) []string {
	if len(w.Recent) == 0 {
		return slices.Repeat([]string{"-"}, len(workerFiguresColumns(c.width)))
	}
	figures := w.Recent[0]
	run := "-"
	if figures.RunTime > 0 {
		run = "<1ms"
	}
	if figures.RunTime >= time.Millisecond {
		run = timespan.Rounded(figures.RunTime)
	}
	if figures.Concern == admin.ConcernSlow {
		run += fmt.Sprintf("(%.0fx)", figures.TimesMedian)
	}
	return []string{
		display.Clean(figures.Function), fmt.Sprintf("%.0f%%", 100*figures.Share), strconv.FormatInt(figures.Errors, 10),
		run, c.lastError(figures.LastError),
	}
}

// lastError prefers the message to the reason, which is the same for most errors and would fill a narrow column.
func (c *caller) lastError(e *admin.RecentError) string {
	if e == nil {
		return "-"
	}
	return timespan.Rounded(e.Ago.Truncate(time.Second)) + " ago: " + c.short(cmp.Or(e.Message, e.Reason), 80)
}
