package commands

import (
	"fmt"
	"slices"
	"strconv"

	"reparto/client/admin"
	"reparto/internal/cli/display"
)

const workerFiguresLong = `The last columns compare each worker with the others of one function, which OF
names: the one with which it does worst, or else its busiest. --function chooses
it. SHARE is the worker's part of that function's recent tasks, ERRORS how many
of them were errors or timeouts, and RUN their mean time. RUN also says how many
times slower than the median worker a slow one is. --output json has the figures
of up to 20 functions.`

// workerFiguresColumns are the columns of workerFigures. A narrow terminal keeps those that show the odd worker.
var workerFiguresColumns = []display.Column{
	{Head: "OF", Least: 8, Rank: 1}, {Head: "SHARE"}, {Head: "ERRORS"}, {Head: "RUN"}, {Head: "LAST ERROR", Least: 20, Rank: 1},
}

// workerFigures returns the cells that compare a worker with its pool.
func (c *caller) workerFigures(w admin.Worker) []string {
	if len(w.Recent) == 0 {
		return slices.Repeat([]string{"-"}, len(workerFiguresColumns))
	}
	figures := w.Recent[0]
	run := "-"
	if figures.RunTime > 0 {
		run = display.Span(figures.RunTime)
	}
	if figures.Concern == admin.ConcernSlow {
		run += fmt.Sprintf("(%.0fx)", figures.TimesMedian)
	}
	return []string{
		display.Clean(figures.Function), fmt.Sprintf("%.0f%%", 100*figures.Share), strconv.FormatInt(figures.Errors, 10),
		run, c.lastError(figures.LastError),
	}
}

func (c *caller) lastError(e *admin.RecentError) string {
	if e == nil {
		return "-"
	}
	text := e.Reason
	if e.Message != "" {
		text += ": " + e.Message
	}
	return display.Span(e.Ago) + " ago: " + c.short(text, 80)
}
