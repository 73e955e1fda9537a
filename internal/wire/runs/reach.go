package runs

import (
	"slices"

	"reparto/gen/reason"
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

// WouldRetry returns how many tasks RetryTask of the focus queues again. It includes the dependents
// if one of the focus is cancelled.
func (r *Run) WouldRetry() (tasks int, exact bool) {
	all := reach(r.Nodes[:1], retriedWith)
	if slices.ContainsFunc(r.Nodes[0].Dependents, func(d *Node) bool { return d.State == Cancelled }) {
		all = reach(reach(all, stoppedBy), retriedWith)
	}
	return r.count(all)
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
	return where(n.Dependents, func(d *Node) bool { return d.Failure.GetReason() == string(reason.DependencyFailed) })
}

// retriedWith returns the dependencies and children that the retry of a task retries too.
func retriedWith(n *Node) []*Node {
	return append(
		where(n.After, func(d *Node) bool { return d.State.Unsuccessful() && (!n.always || d.Finished.After(n.Finished)) }),
		where(n.Children, func(c *Node) bool { return c.State.Unsuccessful() && !c.Finished.Before(n.lastStep) })...)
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
