package console

import (
	"context"
	"fmt"
	"slices"
	"strconv"
	"time"

	pb "reparto/gen/reparto/v1"
	"reparto/internal/wire/runs"
)

// Limits of the run that a page reads.
const (
	smallRunTasks = 200
	maxRunTasks   = 25_000
	// largeRuns is how many pages at a time read more than smallRunTasks. That bounds their memory.
	largeRuns = 2
	// runTime is the time for the tasks, and again for their attempts and steps; wholeRunTime on request.
	runTime      = 4 * time.Second
	wholeRunTime = 20 * time.Second
)

// questionsOfRun is how many of its unanswered tasks the page of a run shows.
const questionsOfRun = 3

// runData is the data of the templates "summary", "timeline" and "graph".
type runData struct {
	// Size is empty for a task that is connected to no other.
	Size, Stopped, Unsearched string
	Counts                    []stateData
	Shares                    []barData
	Incomplete                string // why tasks may be missing
	Whole                     string // the path of the page that reads for longer; empty if this is that one
	// Retry and Cancel are the labels of these buttons.
	Retry, Cancel string
	// Dependents is their number, which these buttons carry; empty if some may be missing.
	Dependents string
	// Ancestor is the task to retry instead of this one, or nil.
	Ancestor *runs.Node
	// Again is nil unless a retry of the task has to do with steps.
	Again *againData
	// Handled means that the task's parent has gone on after its failure.
	Handled   bool
	Questions []question
	Timeline  *timelineData
	Graph     *graphData

	open bool
}

// repairable reports whether a retry with options may work. That of a child also retries its failed ancestors.
func (d *runData) repairable() bool { return d.Ancestor == nil || d.Ancestor.State.Unsuccessful() }

// run describes the run of a task.
func (p *page) run(t *pb.Task) (d *runData, err error) {
	err = p.readRun(t, func(run *runs.Run, late bool) error {
		d, err = p.runData(t, run, late)
		return err
	})
	return d, err
}

// wantsWholeRun reports whether the page may take longer to read a run.
func (rq request) wantsWholeRun() bool { return rq.r.FormValue("graph") == "whole" }

// readRun passes the run of a task to use, which must not keep it. late means that time ran out.
func (p *page) readRun(t *pb.Task, use func(run *runs.Run, late bool) error) error {
	limit, whole := runTime, p.wantsWholeRun()
	if whole {
		limit = wholeRunTime
	}
	ctx, cancel := context.WithTimeout(p.r.Context(), limit)
	defer cancel()
	run, err := runs.Read(ctx, p.api.tasks, t, runs.Options{MaxTasks: smallRunTasks, Thorough: whole, Now: p.now()})
	if err == nil && run.Incomplete && ctx.Err() == nil {
		select {
		case p.c.largeRuns <- struct{}{}:
			defer func() { <-p.c.largeRuns }()
			run, err = runs.Read(ctx, p.api.tasks, t, runs.Options{MaxTasks: maxRunTasks, Thorough: whole, Now: p.now()})
		case <-ctx.Done():
		}
	}
	if err != nil {
		return err
	}
	return use(run, ctx.Err() != nil)
}

func (p *page) runData(t *pb.Task, run *runs.Run, late bool) (*runData, error) {
	ctx, cancel := context.WithTimeout(p.r.Context(), runTime)
	defer cancel()
	outline, err := run.Outline(ctx, p.api.tasks, runs.Folding{Unfold: p.r.FormValue("unfold")})
	if err != nil {
		return nil, err
	}
	d := p.summary(run, outline.Period)
	d.Timeline = p.timeline(outline, run.Nodes[0])
	d.Graph = p.graph(run, t.GetCause().GetTaskId())
	if (late || run.Unsearched > 0) && !p.wantsWholeRun() {
		d.Whole = taskPath(t.GetTaskId()) + "?graph=whole"
	}
	d.Handled = run.Nodes[0].Handled()
	if run.Nodes[0].State.Unsuccessful() && d.repairable() && t.GetHasSaves() {
		d.Again = p.again(run, t)
	}
	var unanswered []string
	for _, n := range run.Nodes {
		if n.State == runs.Unanswered && len(unanswered) < questionsOfRun {
			unanswered = append(unanswered, n.ID)
		}
	}
	d.Questions, err = p.questions(unanswered)
	return d, err
}

// summary says how far a run is.
func (p *page) summary(run *runs.Run, period runs.Period) *runData {
	tasks := func(n int, exact bool) string {
		text := p.counted(int64(n), "OneTask", "SoManyTasks")
		if !exact {
			return fmt.Sprintf(p.T["AtLeast"], text)
		}
		return text
	}
	d := &runData{Retry: p.T["Retry"], Cancel: p.T["Cancel"], Ancestor: run.EndedAncestor(), open: run.Open()}
	if run.Incomplete {
		d.Incomplete = p.T["RunIncomplete"]
	} else if run.Unsearched == 0 {
		d.Dependents = strconv.Itoa(run.Dependents())
	}
	if len(run.Nodes) == 1 {
		return d
	}
	d.Size = fmt.Sprintf(p.T["RunOf"], tasks(len(run.Nodes), !run.Incomplete), p.duration(period.Length(p.now())))
	d.Retry, d.Cancel = d.Retry+" "+tasks(run.WouldRetry()), d.Cancel+" "+tasks(run.WouldCancel())
	if n, exact := run.Stopped(); n > 0 && run.Nodes[0].State.Unsuccessful() {
		d.Stopped = fmt.Sprintf(p.T["HasStopped"], tasks(n, exact))
	}
	if run.Unsearched > 0 {
		d.Unsearched = fmt.Sprintf(p.T["RunUnsearched"], tasks(run.Unsearched, true))
	}
	counts := runs.Counts(run.Nodes)
	slices.Reverse(counts) // the successes fill the bar from the left
	d.Counts = p.counts(counts)
	x := 0.0
	for i, c := range counts {
		open := func(n *runs.Node) bool { return n.State == c.State && !n.Handled() }
		if !slices.ContainsFunc(run.Nodes, open) {
			d.Counts[i].Class = "handled"
		}
		width := 1 + float64((100-len(counts))*c.Tasks)/float64(len(run.Nodes)) // one failure among 10,000 stays visible
		d.Shares, x = append(d.Shares, barData{d.Counts[i].Class, percent(x), percent(width), d.Counts[i].Name}), x+width
	}
	return d
}
