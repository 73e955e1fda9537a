package console

import (
	"context"
	"time"

	"google.golang.org/protobuf/proto"

	pb "reparto/gen/reparto/v1"
	"reparto/internal/wire/runs"
)

// Limits of the counts in the tabs: the tasks of each state, and the time for all.
const (
	countedTasks = 1000
	countTime    = 2 * time.Second
)

// tab leads to the tasks of one state. Count is empty if it is unknown.
type tab struct {
	link
	Class, Count string
}

// tabStates are the states of a task, in the order of its life.
var tabStates = []runs.State{runs.Scheduled, runs.Queued, runs.Running, runs.Succeeded, runs.Failed, runs.Cancelled, runs.Expired}

// tabs counts the tasks that the other conditions of a filter select, in all states and in each. listed
// is the request for the page's own tasks.
func (p *page) tabs(f filter, listed *pb.ListTasksRequest) []tab {
	ctx, cancel := context.WithTimeout(p.r.Context(), countTime)
	defer cancel()
	req := &pb.ListTasksRequest{Filter: proto.CloneOf(listed.GetFilter()), PageSize: countedTasks, Order: pb.TaskOrder_TASK_ORDER_ENQUEUED}
	if listed.GetOrder() == pb.TaskOrder_TASK_ORDER_ID || f.Parent != "" { // children are indexed by ID
		req.Order = pb.TaskOrder_TASK_ORDER_ID
	}
	count := func(state pb.TaskState) (counts map[pb.TaskState]int64, exact bool) {
		req.Filter.State, counts = state, map[pb.TaskState]int64{}
		resp, err := p.api.tasks.ListTasks(ctx, req)
		for _, t := range resp.GetTasks() {
			counts[t.GetState()]++
		}
		return counts, err == nil && resp.GetNextPageToken() == ""
	}
	current := f.State
	newTab := func(s runs.State, word string, n int64, exact bool) tab {
		f.State = string(s)
		t := tab{link: link{p.T[word], f.path(), f.State == current}}
		if n > 0 || exact {
			t.Count = p.bound(n, exact)
		}
		if n > 0 {
			t.Class = p.runState(s).Class
		}
		return t
	}
	newest, few := count(pb.TaskState_TASK_STATE_UNSPECIFIED)
	all, sum, sumExact := make([]tab, 1), int64(0), true
	for _, s := range tabStates {
		state, counts, exact := pb.TaskState(pb.TaskState_value["TASK_STATE_"+string(s)]), newest, few
		if !few && newest[state] < countedTasks {
			counts, exact = count(state)
		}
		all, sum, sumExact = append(all, newTab(s, stateLooks[s].many, counts[state], exact)), sum+counts[state], sumExact && exact
	}
	all[0] = newTab("", "All", sum, sumExact)
	return all
}
