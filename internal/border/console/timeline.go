package console

import (
	"cmp"
	"fmt"
	"slices"
	"strconv"
	"time"

	pb "reparto/gen/reparto/v1"
	"reparto/internal/wire/runs"
)

// timelineData is the data of the template "timeline".
type timelineData struct {
	Ticks []tick
	Rows  []timelineRow
	Note  string
	// Gaps is the shape of the waits that are shortened, and Part says what a zoom shows. Both may be empty.
	Gaps, Part string
	Zoom       []link
}

type tick struct{ X, Label string }

type timelineRow struct {
	// Indent has an element for each row above this one in the tree.
	Indent                  []struct{}
	Class, Name, Sub, Path  string
	States                  []stateData
	Took, Reason, Note, All string
	Zoom                    string // the path of the timeline of this row's time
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
		runs.CutShort: "CutShort",
	}
	rowWords = map[runs.Kind]string{
		runs.StepRow: "StepRow", runs.CheckpointRow: "CheckpointRow", runs.SleepRow: "SleepRow",
		runs.ReceiveRow: "ReceiveRow", runs.CloseInboxRow: "CloseInboxRow", runs.SignalRow: "SignalRow",
	}
)

// timeline puts the rows of a run on one axis of time.
func (p *page) timeline(o *runs.Outline, focus *runs.Node) *timelineData {
	whole := stretch{0, max(o.Length(p.now()), time.Millisecond)}
	shown, work := p.zoomed(whole), []stretch{whole}
	if p.r.FormValue("waits") == "" {
		work = workOf(o.Rows, o.Start, p.now())
	}
	a := newAxis(shown, work)
	d := &timelineData{Note: p.omitted(o.Omitted), Ticks: p.ticks(a), Gaps: gapsShape(a), Zoom: p.zoomLinks(a, whole)}
	if shown != whole {
		d.Part = fmt.Sprintf(p.T["PartOfRun"], p.duration(shown.length()), o.Start.Add(shown.from).UTC().Format(timeFormat))
	}
	var add func(rows []*runs.Row, depth int)
	add = func(rows []*runs.Row, depth int) {
		for _, r := range rows {
			row := p.timelineRow(r, focus)
			row.Indent, row.Bars = make([]struct{}, depth), p.bars(r, a, o.Start)
			if own := stretchOf(r.Period, o.Start, p.now()); len(r.Spans) > 0 && row.Took != "" {
				row.Zoom = p.zoomPath(stretch{own.from - own.length()/20, own.to + own.length()/20}, whole)
			}
			d.Rows = append(d.Rows, row)
			add(r.Rows, depth+1)
			add(failedStep(r), depth+1)
		}
	}
	add(o.Rows, 0)
	return d
}

// bars returns those of a row that lie on the axis. start is that of the run.
func (p *page) bars(r *runs.Row, a *axis, start time.Time) []barData {
	var waits, work []barData // work is drawn last, since a short bar overlaps the next wait
	for _, s := range r.Spans {
		own := stretchOf(s.Period, start, p.now())
		if own.to < a.from || own.from > a.to {
			continue
		}
		x, title := a.x(own.from), p.T[phaseWords[s.Phase]]+": "+p.duration(own.length())
		if r.Caught != nil {
			title = p.T["FailedAt"] + ": " + r.Start.UTC().Format(timeFormat)
		}
		if width := a.x(own.to) - x; s.Phase.Waits() {
			waits = append(waits, barData{"wait " + string(s.Phase), percent(x), percent(width), title})
		} else {
			x, width = min(x, 100-thinnestBar), max(width, thinnestBar)
			work = append(work, barData{string(s.Phase), percent(x), percent(width), title})
		}
	}
	return append(waits, work...)
}

// failedStep returns a row for the step whose error has ended the task of r, unless that has one.
func failedStep(r *runs.Row) []*runs.Row {
	name := r.Failure.GetStep()
	if r.Kind != runs.TaskRow || name == "" {
		return nil
	}
	isChild := func(c *runs.Node) bool { return c.Name == name }
	isSaved := func(below *runs.Row) bool { return below.Name == name && below.Kind != runs.SignalRow }
	if slices.ContainsFunc(r.Node.Children, isChild) || slices.ContainsFunc(r.Rows, isSaved) {
		return nil
	}
	f := &pb.Failure{Reason: r.Failure.GetReason(), ErrorType: r.Failure.GetErrorType(), Message: r.Failure.GetMessage()}
	return []*runs.Row{{Kind: runs.StepRow, Node: r.Node, Name: name, State: runs.Failed, Failure: f}}
}

// timelineRow returns the texts of a row.
func (p *page) timelineRow(r *runs.Row, focus *runs.Node) timelineRow {
	n := r.Node
	row := timelineRow{Class: string(r.Kind), States: []stateData{p.rowState(r)}}
	if !r.Start.IsZero() {
		row.Took = p.duration(r.Length(p.now()))
	}
	if f := r.Failure; f != nil && r.State != runs.Cancelled && (n != focus || r.Kind != runs.TaskRow) {
		row.Reason, row.Note = p.causeOf(f), short(messageOf(f), 200)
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
		if n.Handled() {
			row.States[0] = p.handledState(n.State)
		}
		if n.State == runs.Running {
			row.Note = p.progress(n.Progress).Text
		}
	case runs.TasksRow:
		row.Name, row.Sub, row.Path, row.States = n.Function, "× "+p.number(int64(r.Number)), p.unfoldPath(r.Fold), p.counts(r.Counts)
		for i, c := range r.Counts {
			if c.State.Unsuccessful() && r.Parent != nil && r.Parent.State == runs.Succeeded && n.Handled() {
				row.States[i].Class = "handled"
			}
		}
		if r.Parent != nil {
			row.All = (&filter{Function: n.Function, Parent: r.Parent.ID}).path()
		}
	case runs.StepsRow:
		row.Name, row.Path = fmt.Sprintf(p.T["EarlierSteps"], p.number(int64(r.Number))), p.unfoldPath(r.Fold)
	case runs.AttemptRow:
		row.Name = fmt.Sprint(p.T["Attempt"], " ", r.Number)
	case runs.FailedStepRow:
		row.Class, row.Name, row.Took = string(runs.StepRow), clean(r.Name), ""
		row.Sub = p.T["StepRow"] + " · " + p.counted(int64(r.Caught.GetTries()), "OneTry", "SoManyTries")
		row.Reason = short(r.Caught.GetErrorType(), 128)
		if r.Name != n.Failure.GetStep() {
			row.States[0] = p.handledState(r.State)
		}
	case runs.SignalsRow:
		row.Name = fmt.Sprintf(p.T["FurtherSignals"], p.number(int64(r.Number)))
	case runs.StepRow, runs.CheckpointRow, runs.SleepRow, runs.ReceiveRow, runs.CloseInboxRow, runs.SignalRow:
		row.Note = cmp.Or(p.stepNote(r), row.Note)
		if row.Name, row.Sub = r.Name, p.T[rowWords[r.Kind]]; len(r.Value) > 0 {
			row.Sub += " → " + preview(r.Value)
		}
		if step, try := r.FailedTry(); step != "" {
			row.Name, row.Sub = step, fmt.Sprintf(p.T["AfterFailedTry"], try)
			row.Reason = short(r.Failure.GetErrorType(), 128)
		}
		if r.ValueBytes > 0 {
			row.Path = stepPath(n.ID, r.Name)
		}
	}
	if r.Fold != "" && r.Fold == p.r.FormValue("unfold") {
		row.Class += " unfolded"
	}
	return row
}

// stepNote says what a receive has taken, or which try of a step runs.
func (lc locale) stepNote(r *runs.Row) string {
	receives := r.Kind == runs.ReceiveRow || r.Kind == runs.CloseInboxRow
	switch {
	case r.Try.GetTryNumber() > 1:
		return fmt.Sprintf(lc.T["StepTry"], r.Try.GetTryNumber(), short(r.Try.GetLastError(), 200))
	case receives && len(r.Signals) == 1:
		return lc.T["SignalRow"] + " " + short(r.Signals[0], 128)
	case receives:
		return fmt.Sprintf(lc.T["TakenSignals"], lc.number(int64(len(r.Signals))))
	default:
		return ""
	}
}

// unfoldPath returns this page with a fold opened, or closed if it is open.
func (rq request) unfoldPath(fold string) string {
	if fold == rq.r.FormValue("unfold") {
		fold = ""
	}
	return rq.timelinePath("unfold", fold)
}
