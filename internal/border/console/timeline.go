package console

import (
	"cmp"
	"fmt"
	"net/url"
	"strconv"
	"time"

	"reparto/internal/wire/runs"
)

// timelineData is the data of the template "timeline".
type timelineData struct {
	Ticks []tick
	Rows  []timelineRow
	Note  string
}

type tick struct{ X, Label string }

type timelineRow struct {
	// Indent has an element for each row above this one in the tree.
	Indent                  []struct{}
	Class, Name, Sub, Path  string
	States                  []stateData
	Took, Reason, Note, All string
	Bars                    []barData
}

// barData is the data of the template "bar".
type barData struct{ Class, X, Width, Title string }

// thinnestBar is the least width of a bar of work, in percent.
const thinnestBar = 0.5

func percent(f float64) string { return strconv.FormatFloat(f, 'f', 2, 64) + "%" }

// The keys of the words for phases and kinds of rows.
var (
	phaseWords = map[runs.Phase]string{
		runs.ForTasks: "ForTasks", runs.ForTime: "ForTime", runs.ForWorker: "ForWorker", runs.ForAnswer: "ForAnswer", runs.ForRetry: "ForRetry",
		runs.Suspended: "Suspended", runs.Slept: "SleepRow", runs.Working: "RUNNING", runs.Worked: "Worked", runs.Broke: "Broke",
	}
	rowWords = map[runs.Kind]string{
		runs.StepRow: "StepRow", runs.CheckpointRow: "CheckpointRow", runs.SleepRow: "SleepRow",
		runs.ReceiveRow: "ReceiveRow", runs.CloseInboxRow: "CloseInboxRow", runs.SignalRow: "SignalRow",
	}
)

// timeline puts the rows of a run on one axis of time.
func (p *page) timeline(o *runs.Outline, focus *runs.Node) *timelineData {
	d := &timelineData{Note: p.omitted(o.Omitted)}
	whole := max(o.Length(p.now()), time.Millisecond)
	share := func(d time.Duration) float64 { return min(100, max(0, 100*float64(d)/float64(whole))) }
	for at, step := time.Duration(0), roundUpTime(whole/5); share(at) < 88; at += step { // the last label needs room
		d.Ticks = append(d.Ticks, tick{percent(share(at)), p.duration(at)})
	}
	d.Ticks[0].Label = "0"
	var add func(rows []*runs.Row, depth int)
	add = func(rows []*runs.Row, depth int) {
		for _, r := range rows {
			row := p.timelineRow(r, focus)
			row.Indent = make([]struct{}, depth)
			var work []barData // drawn last, since a short one overlaps the next wait
			for _, s := range r.Spans {
				length := s.Length(p.now())
				x, width, title := share(s.Start.Sub(o.Start)), share(length), p.T[phaseWords[s.Phase]]+": "+p.duration(length)
				if s.Phase.Waits() {
					row.Bars = append(row.Bars, barData{"wait " + string(s.Phase), percent(x), percent(width), title})
				} else {
					work = append(work, barData{string(s.Phase), percent(min(x, 100-thinnestBar)), percent(max(width, thinnestBar)), title})
				}
			}
			row.Bars = append(row.Bars, work...)
			d.Rows = append(d.Rows, row)
			add(r.Rows, depth+1)
		}
	}
	add(o.Rows, 0)
	return d
}

// timelineRow returns the texts of a row.
func (p *page) timelineRow(r *runs.Row, focus *runs.Node) timelineRow {
	n := r.Node
	row := timelineRow{Class: string(r.Kind), States: []stateData{p.runState(r.State)}}
	if !r.Start.IsZero() {
		row.Took = p.duration(r.Length(p.now()))
	}
	if f := r.Failure; f != nil && r.State != runs.Cancelled && (n != focus || r.Kind != runs.TaskRow) {
		row.Reason, row.Note = p.causeOf(f), short(f.GetMessage(), 200)
	}
	switch r.Kind {
	case runs.TaskRow:
		if row.Name, row.Sub, row.Path = n.Function, cmp.Or(n.Name, n.ID), taskPath(n.ID); n == focus {
			row.Class += " current"
		}
		if n.CleanUp {
			row.Sub += " · " + p.T["CleanUp"]
		}
		if n.NotNeeded() {
			row.Note = p.T["NotNeeded"]
		}
		if n.State == runs.Running {
			row.Note = p.progress(n.Progress).Text
		}
	case runs.TasksRow:
		row.Name, row.Sub, row.Path, row.States = n.Function, "× "+p.number(int64(r.Number)), p.unfoldPath(r.Fold), p.counts(r.Counts)
		if r.Parent != nil {
			row.All = (&filter{Function: n.Function, Parent: r.Parent.ID}).path()
		}
	case runs.StepsRow:
		row.Name, row.Path = fmt.Sprintf(p.T["EarlierSteps"], p.number(int64(r.Number))), p.unfoldPath(r.Fold)
	case runs.AttemptRow:
		row.Name = fmt.Sprint(p.T["Attempt"], " ", r.Number)
	case runs.SignalsRow:
		row.Name = fmt.Sprintf(p.T["FurtherSignals"], p.number(int64(r.Number)))
	case runs.StepRow, runs.CheckpointRow, runs.SleepRow, runs.ReceiveRow, runs.CloseInboxRow, runs.SignalRow:
		row.Note = p.stepNote(r)
		if row.Name, row.Sub = r.Name, p.T[rowWords[r.Kind]]; len(r.Value) > 0 {
			row.Sub += " → " + preview(r.Value)
		}
	}
	if r.Fold != "" && r.Fold == p.r.FormValue("unfold") {
		row.Class += " unfolded"
	}
	return row
}

// stepNote says what a receive has taken, or which try of a step runs.
func (p *page) stepNote(r *runs.Row) string {
	receives := r.Kind == runs.ReceiveRow || r.Kind == runs.CloseInboxRow
	switch {
	case r.Try.GetTryNumber() > 1:
		return fmt.Sprintf(p.T["StepTry"], r.Try.GetTryNumber(), short(r.Try.GetLastError(), 200))
	case receives && len(r.Signals) == 1:
		return p.T["SignalRow"] + " " + short(r.Signals[0], 128)
	case receives:
		return fmt.Sprintf(p.T["TakenSignals"], p.number(int64(len(r.Signals))))
	default:
		return ""
	}
}

// unfoldPath returns this page with a fold opened, or closed if it is open.
func (p *page) unfoldPath(fold string) string {
	query := url.Values{}
	if fold != p.r.FormValue("unfold") {
		query.Set("unfold", fold)
	}
	if whole := p.r.FormValue("graph"); whole != "" {
		query.Set("graph", whole)
	}
	return p.r.URL.EscapedPath() + "?" + query.Encode() + "#timeline"
}
