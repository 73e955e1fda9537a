// Package runs reads a run: a task, and all tasks that parents, children and dependencies connect it to.
// The console and `client tree` show what it returns.
//
//	run, err := runs.Read(ctx, tasks, focus, runs.Options{MaxTasks: 25_000})
//	outline, err := run.Outline(ctx, tasks, runs.Folding{})
//
// A run is read with many calls, so it is no snapshot of one moment.
package runs

import (
	"cmp"
	"slices"
	"strings"
	"time"

	"google.golang.org/protobuf/types/known/timestamppb"

	pb "reparto/gen/reparto/v1"
	"reparto/internal/text/clip"
)

// Run is a task with all that are connected to it.
type Run struct {
	// Nodes begins with the focus, the task from which the run was read.
	Nodes []*Node
	// Incomplete means that the run was not read to its end.
	Incomplete bool
	// Unsearched counts the tasks that may have further dependents, although many like them have none.
	Unsearched int

	focus *pb.Task
	now   time.Time
}

// Node is one task of a run. A Missing or Unread one has only its ID and its links.
type Node struct {
	ID, Function string
	// Name is the one under which its parent has started it.
	Name  string
	State State
	// Started is the start of its last attempt.
	Enqueued, Started, Finished time.Time
	// Failure has a shortened message, and no stack.
	Failure  *pb.Failure
	Progress *pb.TaskProgress
	// CleanUp means that it runs only if its parent does not succeed.
	CleanUp bool
	// begunAgain is when its handler last did that, or zero.
	begunAgain time.Time

	Parent                      *Node
	Children, After, Dependents []*Node
	// Level is higher than that of its dependencies.
	Level int

	runAt                           time.Time
	lastSave                        time.Time // see lastSave; known once an outline has shown the task
	attempt                         int32
	always, detached, manual, saves bool
	unsearched                      bool
}

// State is the state of a task, with the reason for which a scheduled one waits.
type State string

// The states. The first seven are those of the contract.
const (
	Scheduled State = "SCHEDULED"
	Queued    State = "QUEUED"
	Running   State = "RUNNING"
	Succeeded State = "SUCCEEDED"
	Failed    State = "FAILED"
	Cancelled State = "CANCELLED"
	Expired   State = "EXPIRED"

	Waiting    State = "WAITING"    // for dependencies, children or a signal
	Unanswered State = "UNANSWERED" // a manual task that can be answered
	Missing    State = "MISSING"    // deleted, or hidden from the caller
	Unread     State = "UNREAD"     // a task beyond the limits of Read, or a signal that no receive has taken
)

// urgency orders the states by how much they need attention.
var urgency = []State{Failed, Expired, Unanswered, Running, Cancelled, Queued, Waiting, Scheduled, Succeeded, Missing, Unread}

func (s State) compare(o State) int {
	return cmp.Compare(slices.Index(urgency, s), slices.Index(urgency, o))
}

// Unsuccessful reports whether a task has ended without a result.
func (s State) Unsuccessful() bool { return s == Failed || s == Cancelled || s == Expired }

// Open reports whether a task is known to have no outcome yet.
func (s State) Open() bool { return !s.Unsuccessful() && s != Succeeded && s != Missing && s != Unread }

// StateOf returns the state of a task at a time of its balancer.
func StateOf(t *pb.Task, now time.Time) State {
	s := State(strings.TrimPrefix(t.GetState().String(), "TASK_STATE_"))
	switch {
	case s != Scheduled:
	case t.GetWaiting().GetOpen() > 0 || len(t.GetAwaitedSignals()) > 0:
		return Waiting
	case t.GetManual() && !timeOf(t.GetRunAt()).After(now):
		return Unanswered
	}
	return s
}

// Count is a number of tasks in one state.
type Count struct {
	State State `json:"state"`
	Tasks int   `json:"tasks"`
}

// Counts returns how many tasks are in each state, the most urgent state first.
func Counts(nodes []*Node) (all []Count) {
	for _, n := range nodes {
		i := slices.IndexFunc(all, func(c Count) bool { return c.State == n.State })
		if i < 0 {
			i, all = len(all), append(all, Count{State: n.State})
		}
		all[i].Tasks++
	}
	slices.SortFunc(all, func(a, b Count) int { return a.State.compare(b.State) })
	return all
}

// Open reports whether a task of the run has no outcome yet.
func (r *Run) Open() bool {
	return slices.ContainsFunc(r.Nodes, func(n *Node) bool { return n.State.Open() })
}

// maxMessage is how many bytes of a failure's message a node keeps.
const maxMessage = 300

// fill copies what a run needs of a task, which is much less than its result and attempts.
func (n *Node) fill(t *pb.Task, now time.Time) {
	n.Function, n.Name, n.State, n.Progress = t.GetFunction(), t.GetChildName(), StateOf(t, now), t.GetProgress()
	n.Enqueued, n.Started, n.Finished = timeOf(t.GetEnqueueTime()), timeOf(t.GetStartTime()), timeOf(t.GetFinishTime())
	n.runAt, n.attempt, n.Failure = timeOf(t.GetRunAt()), t.GetAttempt(), brief(t.GetFailure())
	n.CleanUp, n.begunAgain = t.GetCleanUp(), timeOf(t.GetBeginAgainTime())
	n.always, n.detached, n.manual, n.saves = t.GetAfter().GetAlways(), t.GetDetached(), t.GetManual(), t.GetHasSaves()
}

func brief(f *pb.Failure) *pb.Failure {
	if f == nil {
		return nil
	}
	message := f.GetMessage()
	if len(message) > maxMessage {
		message = clip.Head(message, maxMessage) + "…"
	}
	return &pb.Failure{Reason: f.GetReason(), ErrorType: f.GetErrorType(), Step: f.GetStep(), Message: message}
}

func timeOf(t *timestamppb.Timestamp) time.Time {
	if t == nil {
		return time.Time{}
	}
	return t.AsTime()
}

// setLevels sets each Level to the length of the longest chain of dependencies before the task, but puts
// a task without any next to its dependents. Reused IDs can form a cycle, whose tasks keep a lower level.
func (r *Run) setLevels() {
	var sorted []*Node
	open := map[*Node]int{}
	for _, n := range r.Nodes {
		if open[n] = len(n.After); len(n.After) == 0 {
			sorted = append(sorted, n)
		}
	}
	sources := len(sorted)
	for i := 0; i < len(sorted); i++ {
		for _, d := range sorted[i].Dependents {
			d.Level = max(d.Level, sorted[i].Level+1)
			if open[d]--; open[d] == 0 {
				sorted = append(sorted, d)
			}
		}
	}
	for _, n := range sorted[:sources] {
		if len(n.Dependents) > 0 {
			n.Level = slices.MinFunc(n.Dependents, func(a, b *Node) int { return cmp.Compare(a.Level, b.Level) }).Level - 1
		}
	}
}

// Compare orders tasks by level and time, and then "page-2" before "page-10".
func Compare(a, b *Node) int {
	x, y := cmp.Or(a.Name, a.ID), cmp.Or(b.Name, b.ID)
	return cmp.Or(cmp.Compare(a.Level, b.Level), a.Enqueued.Compare(b.Enqueued), cmp.Compare(len(x), len(y)), cmp.Compare(x, y), cmp.Compare(a.ID, b.ID))
}
