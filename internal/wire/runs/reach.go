package runs

import (
	"cmp"
	"slices"
	"time"

	"reparto/gen/reason"
	pb "reparto/gen/reparto/v1"
)

// WouldCancel returns how many tasks CancelTask of the focus ends: the focus, its children and
// dependents, and theirs.
func (r *Run) WouldCancel() (tasks int, exact bool) {
	return r.count(reach(r.Nodes[:1], func(n *Node) []*Node {
		return append(
			where(n.Children, func(c *Node) bool { return c.State.Open() && !c.detached }),
			where(n.Dependents, func(d *Node) bool { return d.State.Open() && !d.always })...)
	}))
}

// Dependents returns how many tasks depend on the focus or on its descendants, directly or through others. It leaves
// out children, which their parents add while they run.
func (r *Run) Dependents() int {
	all := reach(r.Nodes[:1], func(n *Node) []*Node { return slices.Concat(n.Children, n.Dependents) })
	return len(where(all, func(n *Node) bool { return n.Parent == nil && n != r.Nodes[0] }))
}

// WouldRetry returns how many tasks RetryTask of the focus queues again. It includes the dependents
// if one of the focus is cancelled. Call Outline first, which reads the steps that decide about children.
func (r *Run) WouldRetry() (tasks int, exact bool) {
	all := reach(r.Nodes[:1], retriedWith)
	if slices.ContainsFunc(r.Nodes[0].Dependents, func(d *Node) bool { return d.State == Cancelled }) {
		all = reach(r.withoutSpared(all, reach(all, stoppedBy)), retriedWith)
	}
	return r.count(all)
}

// withoutSpared removes the dependents that need a task that was cancelled by hand, and is not retried.
func (r *Run) withoutSpared(retried, dependents []*Node) []*Node {
	byHand, spared := map[*Node]bool{}, map[*Node]bool{}
	for _, n := range r.Nodes {
		byHand[n] = n.State == Cancelled && cmp.Or(n.Failure.GetReason(), string(reason.TaskCancelled)) == string(reason.TaskCancelled)
	}
	for _, n := range retried {
		byHand[n] = false
	}
	for _, n := range reach(where(r.Nodes, func(n *Node) bool { return byHand[n] }), stoppedBy) {
		spared[n] = true
	}
	return where(dependents, func(n *Node) bool { return !spared[n] })
}

// Stopped returns how many tasks are cancelled because the focus did not succeed.
func (r *Run) Stopped() (tasks int, exact bool) {
	tasks, exact = r.count(reach(r.Nodes[:1], func(n *Node) []*Node {
		return append(stoppedBy(n), where(n.Children, func(c *Node) bool { return c.Failure.GetReason() == string(reason.ParentFinished) })...)
	}))
	return tasks - 1, exact
}

// count returns the number of some tasks, and whether all their dependents are known.
func (r *Run) count(nodes []*Node) (tasks int, exact bool) {
	return len(nodes), !r.Incomplete && !slices.ContainsFunc(nodes, func(n *Node) bool { return n.unsearched })
}

func stoppedBy(n *Node) []*Node {
	return where(n.Dependents, (*Node).stopped)
}

// stopped reports whether a task is cancelled because of a dependency. One that passes on the failure of
// a child has the same reason, but has failed.
func (n *Node) stopped() bool {
	return n.State == Cancelled && n.Failure.GetReason() == string(reason.DependencyFailed)
}

// NotNeeded reports whether the task is a clean-up that was cancelled because its parent has succeeded.
func (n *Node) NotNeeded() bool { return n.Failure.GetReason() == string(reason.ParentSucceeded) }

// Handled reports whether the task has failed or expired, and its parent has gone on regardless. Call Outline
// first, which reads the steps of parents.
func (n *Node) Handled() bool {
	if n.State != Failed && n.State != Expired || n.Parent == nil || n.detached {
		return false
	}
	return n.Parent.State == Succeeded || n.Finished.Before(n.Parent.lastSave)
}

// EndedAncestor returns the task whose retry lets the focus run again, since a child ends with its
// parent. It returns nil if the focus can run by itself.
func (r *Run) EndedAncestor() *Node {
	line := reach(r.Nodes[:1], func(n *Node) []*Node {
		if n.Parent == nil || n.detached || n.Parent.Finished.IsZero() {
			return nil
		}
		return []*Node{n.Parent}
	})
	if len(line) == 1 {
		return nil
	}
	return line[len(line)-1]
}

// lastSave returns the time before which a task has handled the failures of its children, because it went
// on to something else. It is an estimate: only the balancer knows which of them the handler has seen.
func lastSave(n *Node, t *pb.Task) (last time.Time) {
	for _, s := range t.GetSteps() {
		if s.GetKind() != pb.StepKind_STEP_KIND_CHECKPOINT {
			last = latest(last, timeOf(s.GetStartTime()))
		}
	}
	for _, f := range t.GetFailedSteps() {
		last = latest(last, timeOf(f.GetFailTime()))
	}
	failedIn := n.Failure.GetStep()
	ofChild := n.Failure.GetReason() == string(reason.DependencyFailed) ||
		slices.ContainsFunc(n.Children, func(c *Node) bool { return c.Name == failedIn })
	if failedIn != "" && !ofChild {
		last = latest(last, n.Started)
	}
	var lastChild time.Time
	for _, c := range n.Children {
		lastChild = latest(lastChild, c.Enqueued)
	}
	for _, a := range t.GetAttempts() { // children may fail while the same attempt still starts others
		if start := timeOf(a.GetStartTime()); !start.After(lastChild) {
			last = latest(last, start)
		}
	}
	return last
}

// retriedWith returns the dependencies and children that the retry of a task retries too.
func retriedWith(n *Node) []*Node {
	return append(
		where(n.After, func(d *Node) bool { return d.State.Unsuccessful() && (!n.always || d.Finished.After(n.Finished)) }),
		where(n.Children, func(c *Node) bool { return c.State.Unsuccessful() && !c.Finished.Before(n.lastSave) })...)
}

// reach returns some tasks, and all to which next leads from them.
func reach(from []*Node, next func(*Node) []*Node) (all []*Node) {
	seen := map[*Node]bool{}
	for queue := slices.Clone(from); len(queue) > 0; queue = queue[1:] {
		if n := queue[0]; !seen[n] {
			seen[n], all, queue = true, append(all, n), append(queue, next(n)...)
		}
	}
	return all
}

func where(nodes []*Node, keep func(*Node) bool) []*Node {
	return slices.DeleteFunc(slices.Clone(nodes), func(n *Node) bool { return !keep(n) })
}
