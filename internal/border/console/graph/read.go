// Package graph draws the tasks that one task waits for, directly or through others.
//
//	nodes, err := graph.Read(ctx, task, get, 300)
//	drawing := graph.Draw(nodes, task.GetCause().GetTaskId())
package graph

import (
	"context"
	"errors"
	"strings"

	"golang.org/x/sync/errgroup"

	pb "reparto/gen/reparto/v1"
)

// Node is one task of a graph.
type Node struct {
	ID, Function string
	State        State
	After        []string
}

// State is the name of a task's state, such as QUEUED, or one of the constants.
type State string

// The states that only a graph has.
const (
	Waiting State = "WAITING" // SCHEDULED, with open dependencies
	Gone    State = "GONE"    // its retention has passed, or it was deleted
	Unread  State = "UNREAD"  // the graph is larger than the limit, or time ran out
)

// Get returns a task; nil if there is none. Several calls run at a time.
type Get func(ctx context.Context, id string) (*pb.Task, error)

const concurrentReads = 4

// Read returns the task, then its dependencies and theirs, the nearest first. It reads at most limit
// of them, and stops at the deadline of ctx; the others that it knows of are Unread.
func Read(ctx context.Context, last *pb.Task, get Get, limit int) ([]Node, error) {
	nodes, known := []Node{nodeOf(last)}, map[string]bool{last.GetTaskId(): true}
	for from := 0; from < len(nodes); {
		to := len(nodes)
		for _, n := range nodes[from:to] {
			for _, id := range n.After {
				if !known[id] {
					known[id], nodes = true, append(nodes, Node{ID: id, State: Unread})
				}
			}
		}
		level := nodes[to:]
		read := level[:min(len(level), limit)]
		if err := fill(ctx, read, get); err != nil {
			return nil, err
		}
		from, limit = to, limit-len(read)
	}
	return nodes, nil
}

func fill(ctx context.Context, nodes []Node, get Get) error {
	var reads errgroup.Group
	reads.SetLimit(concurrentReads)
	for i := 0; i < len(nodes) && ctx.Err() == nil; i++ {
		reads.Go(func() error {
			switch t, err := get(ctx, nodes[i].ID); {
			case err != nil:
				return err
			case t == nil:
				nodes[i].State = Gone
			default:
				nodes[i] = nodeOf(t)
			}
			return nil
		})
	}
	if err := reads.Wait(); !errors.Is(ctx.Err(), context.DeadlineExceeded) {
		return errors.Join(err, ctx.Err())
	}
	return nil
}

func nodeOf(t *pb.Task) Node {
	n := Node{ID: t.GetTaskId(), Function: t.GetFunction(), State: State(strings.TrimPrefix(t.GetState().String(), "TASK_STATE_")), After: t.GetAfter().GetTaskIds()}
	if t.GetWaiting().GetOpen() > 0 {
		n.State = Waiting
	}
	return n
}
