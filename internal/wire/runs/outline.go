package runs

import (
	"cmp"
	"context"
	"slices"
	"time"

	"google.golang.org/grpc/codes"
	"google.golang.org/grpc/status"

	pb "reparto/gen/reparto/v1"
)

// Outline is a run as a tree of rows. Tasks follow their dependencies, and a task's steps, failed attempts
// and children are below it in the order of time.
type Outline struct {
	Rows []*Row
	// Omitted counts the tasks that are in no row, since there are too many functions.
	Omitted int
	// Period covers all tasks.
	Period
}

// Kind says what a row shows.
type Kind string

// The kinds of rows.
const (
	TaskRow       Kind = "task"
	TasksRow      Kind = "tasks" // of one function, started together; the most notable of them are below it
	AttemptRow    Kind = "attempt"
	StepRow       Kind = "step"
	FailedStepRow Kind = "failed-step" // one whose error the handler has caught
	CheckpointRow Kind = "checkpoint"
	SleepRow      Kind = "sleep"
	ReceiveRow    Kind = "receive"
	CloseInboxRow Kind = "close-inbox"
	SignalRow     Kind = "signal"  // one that is Unread, or for which the task is Waiting
	SignalsRow    Kind = "signals" // the unread ones of a task that have no rows
	StepsRow      Kind = "steps"   // those of a task that have no rows
)

// Row is one line of an outline.
type Row struct {
	Kind Kind
	// Node is the task that the row shows or belongs to; in a TasksRow, the most notable one.
	Node *Node
	// Name is that of a step. Number is that of an attempt, or how many tasks, steps or signals are folded.
	Name   string
	Number int
	State  State
	// Counts is that of a TasksRow, and Parent the one that all its tasks have, if any.
	Counts []Count
	Parent *Node
	// Fold is the value of Folding.Unfold that shows more of what is folded into the row.
	Fold    string
	Failure *pb.Failure
	// Value is that of a step of the focus, if Read got it.
	Value []byte
	// ValueBytes is the size of that value, also if it is left out.
	ValueBytes int64
	// Signals are the names of those that a ReceiveRow or a CloseInboxRow has taken.
	Signals []string
	// Try is set for a StepRow that is Running.
	Try *pb.StepTry
	// Caught is set for a FailedStepRow.
	Caught *pb.FailedStep
	// HasFailedTries says that a StepsRow includes pauses after failed tries.
	HasFailedTries bool
	Period
	Spans []Span
	Rows  []*Row
}

// Folding says how much of a large run an outline shows. The zero value suits a screen.
type Folding struct {
	// All gives each task and step a row.
	All bool
	// Unfold is the Fold of the rows that show up to 200 of their tasks or steps.
	Unfold string
}

const (
	smallRun     = 25 // tasks that are never folded
	fewSteps     = 80 // steps of a task that are never folded
	smallGroup   = 3  // tasks of one function that are never folded
	unfoldedRows = 200
	maxRows      = 500
)

// Outline arranges the run. It reads the attempts and steps of the tasks that get rows; after the
// deadline of ctx it does without them, and marks the run as incomplete.
func (r *Run) Outline(ctx context.Context, from pb.TaskServiceClient, f Folding) (*Outline, error) {
	o := &outliner{run: r, from: from, Folding: f, pinned: map[*Node]bool{}}
	for n := r.Nodes[0]; n != nil && !o.pinned[n]; n = n.Parent {
		o.pinned[n] = true
	}
	rows := o.siblings(ctx, byFunction(where(r.Nodes, func(n *Node) bool { return n.Parent == nil })))
	return &Outline{Rows: rows, Omitted: o.omitted, Period: periodOf(r.Nodes)}, o.err
}

// outliner is the state of Outline.
type outliner struct {
	Folding
	run           *Run
	from          pb.TaskServiceClient
	pinned        map[*Node]bool // the focus and its ancestors, which always get rows
	rows, omitted int
	err           error
}

// siblings returns the rows of tasks at one depth. A large batch gets one row.
func (o *outliner) siblings(ctx context.Context, batches []*batch) (rows []*Row) {
	var groups [][]*Node
	for _, b := range batches {
		if o.All || len(o.run.Nodes) <= smallRun || len(b.nodes) <= smallGroup {
			groups = slices.AppendSeq(groups, slices.Chunk(b.nodes, 1))
		} else {
			groups = append(groups, b.nodes)
		}
	}
	slices.SortFunc(groups, func(a, b []*Node) int { return Compare(a[0], b[0]) })
	for _, group := range groups {
		switch {
		case o.full() && !slices.ContainsFunc(group, func(n *Node) bool { return o.pinned[n] }):
			o.omitted += len(reach(group, func(n *Node) []*Node { return n.Children }))
		case len(group) == 1:
			rows = append(rows, o.task(ctx, group[0]))
		default:
			rows = append(rows, o.group(ctx, group))
		}
	}
	return rows
}

func (o *outliner) full() bool { return !o.All && o.rows >= maxRows }

// group folds tasks of one function. The focus and the first few that need attention keep their rows,
// or else the slowest one. The children of all others are folded together.
func (o *outliner) group(ctx context.Context, nodes []*Node) *Row {
	o.rows++
	nodes = slices.Clone(nodes)
	slices.SortStableFunc(nodes, func(a, b *Node) int { return cmp.Or(a.State.compare(b.State), cmp.Compare(b.runTime(), a.runTime())) })
	first := nodes[0]
	row := &Row{Kind: TasksRow, Node: first, Number: len(nodes), State: first.State, Counts: Counts(nodes), Fold: first.Function, Period: periodOf(nodes)}
	row.Spans = groupSpans(nodes, row)
	if !slices.ContainsFunc(nodes, func(n *Node) bool { return n.Parent != first.Parent }) {
		row.Parent = first.Parent
	}
	var below []*Node
	for i, n := range nodes {
		notable := i < smallGroup && n.State.compare(Running) < 0 || i == 0 && n.State == Succeeded
		unfolded := i < unfoldedRows && o.Unfold != "" && o.Unfold == row.Fold
		if o.pinned[n] || (notable || unfolded) && !o.full() {
			row.Rows = append(row.Rows, o.task(ctx, n))
		} else {
			below = append(below, n.Children...)
		}
	}
	row.Rows = append(row.Rows, o.siblings(ctx, byFunction(below))...)
	return row
}

func (o *outliner) task(ctx context.Context, n *Node) *Row {
	t := o.details(ctx, n)
	attempts := attemptsOf(n, t)
	n.lastSave = lastSave(n, t)
	row := &Row{Kind: TaskRow, Node: n, State: n.State, Failure: n.Failure, Period: Period{n.Enqueued, n.Finished}, Spans: taskSpans(n, attempts)}
	row.Rows = slices.Concat(attemptRows(attempts), o.failedSteps(n, t), o.steps(n, t))
	row.Rows = append(row.Rows, o.unreadSignals(n, t)...)
	o.rows += 1 + len(row.Rows)
	row.Rows = append(row.Rows, o.siblings(ctx, byStart(n.Children))...)
	slices.SortStableFunc(row.Rows, func(a, b *Row) int { return a.Start.Compare(b.Start) })
	row.Rows = append(row.Rows, presentRows(n, t)...)
	return row
}

// details returns a task with its attempts and steps; nil if it can't be read. No listing shows whether a task has
// failed steps.
func (o *outliner) details(ctx context.Context, n *Node) *pb.Task {
	if n == o.run.Nodes[0] {
		return o.run.focus
	}
	if n.Function == "" || o.err != nil {
		return nil
	}
	t, err := Get(ctx, o.from, n.ID, pb.TaskView_TASK_VIEW_BASIC)
	switch {
	case err == nil || status.Code(err) == codes.NotFound:
	case timedOut(ctx):
		o.run.Incomplete = true
	default:
		o.err = err
	}
	return t
}

// lastSteps is how many of a task's steps keep their rows if the others are folded.
const lastSteps = 10

var stepKinds = map[pb.StepKind]Kind{
	pb.StepKind_STEP_KIND_CHECKPOINT: CheckpointRow, pb.StepKind_STEP_KIND_SLEEP: SleepRow,
	pb.StepKind_STEP_KIND_RECEIVE: ReceiveRow, pb.StepKind_STEP_KIND_CLOSE_INBOX: CloseInboxRow,
}

// shownSteps returns how many of so many steps of a task get rows, and the Fold of the others.
func (o *outliner) shownSteps(n *Node, steps int) (shown int, fold string) {
	fold = "steps of " + n.ID // no function has a space in its name
	switch {
	case o.All || steps <= fewSteps:
		return steps, fold
	case o.Unfold == fold:
		return min(steps, unfoldedRows), fold
	}
	return lastSteps, fold
}

func (o *outliner) failedSteps(n *Node, t *pb.Task) (rows []*Row) {
	failed := t.GetFailedSteps()
	shown, fold := o.shownSteps(n, len(failed))
	earlier := len(failed) - shown
	if earlier > 0 {
		period := Period{timeOf(failed[0].GetFailTime()), timeOf(failed[earlier-1].GetFailTime())}
		rows = append(rows, &Row{Kind: StepsRow, Node: n, Number: earlier, State: Failed, Fold: fold, Period: period})
	}
	for _, f := range failed[earlier:] {
		at := timeOf(f.GetFailTime())
		rows = append(rows, &Row{
			Kind: FailedStepRow, Node: n, Name: f.GetName(), Number: int(f.GetAttempt()), State: Failed, Caught: f,
			Failure: &pb.Failure{ErrorType: f.GetErrorType(), Message: f.GetMessage()},
			Period:  Period{at, at}, Spans: []Span{{Broke, Period{at, at}}},
		})
	}
	return rows
}

func (o *outliner) steps(n *Node, t *pb.Task) (rows []*Row) {
	steps, waits := t.GetSteps(), waitsOf(n, t)
	shown, fold := o.shownSteps(n, len(steps))
	for i, s := range steps {
		row := stepRow(n, s, o.run.now)
		waits.complete(row)
		row.Failure = waits.failedTry(row, s.GetAttempt())
		switch {
		case i >= len(steps)-shown:
			rows = append(rows, row)
			continue
		case i == 0:
			rows = append(rows, &Row{Kind: StepsRow, Node: n, Number: len(steps) - shown, State: Succeeded, Fold: fold, Period: row.Period})
		default:
			rows[0].End = latest(rows[0].End, row.End)
		}
		if step, _ := row.FailedTry(); step != "" {
			rows[0].HasFailedTries = true
		}
	}
	if len(steps) > shown {
		rows[0].Spans = []Span{{Phase: Worked, Period: rows[0].Period}}
	}
	return rows
}

func stepRow(n *Node, s *pb.TaskStep, now time.Time) *Row {
	row := &Row{Kind: cmp.Or(stepKinds[s.GetKind()], StepRow), Node: n, Name: s.GetName(), State: Succeeded, Value: s.GetValue()}
	row.Period = Period{timeOf(cmp.Or(s.GetStartTime(), s.GetEndTime())), timeOf(s.GetEndTime())}
	row.ValueBytes = s.GetValueBytes()
	phase := Worked
	if row.Kind == SleepRow {
		switch phase, row.Value = Slept, nil; {
		case n.State.Open() && row.End.After(now):
			row.State, row.End = Waiting, time.Time{}
		case !n.State.Open() && row.End.After(n.Finished):
			row.State, row.End = Cancelled, n.Finished
		}
	}
	row.Spans = []Span{{Phase: phase, Period: row.Period}}
	return row
}
