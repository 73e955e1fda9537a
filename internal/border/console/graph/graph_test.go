package graph

import (
	"context"
	"errors"
	"fmt"
	"strings"
	"sync/atomic"
	"testing"
	"testing/synctest"
	"time"

	pb "reparto/gen/reparto/v1"
)

type tasks map[string]*pb.Task

func (all tasks) add(id, function string, state pb.TaskState, after ...string) {
	all[id] = &pb.Task{TaskId: id, Function: function, State: state, After: &pb.After{TaskIds: after}}
}

func (all tasks) get(_ context.Context, id string) (*pb.Task, error) { return all[id], nil }

func (all tasks) draw(t *testing.T, last, cause string, limit int) Drawing {
	t.Helper()
	nodes, err := Read(t.Context(), all[last], all.get, limit)
	if err != nil {
		t.Fatal(err)
	}
	return Draw(nodes, cause)
}

// rows returns the boxes as text, with | between rows.
func rows(d Drawing) string {
	var b strings.Builder
	for i, box := range d.Boxes {
		if i > 0 && box.Y != d.Boxes[i-1].Y {
			b.WriteString("| ")
		}
		fmt.Fprint(&b, box.ID, map[bool]string{true: "!"}[box.Cause], box.States, " ")
	}
	return strings.TrimSpace(b.String())
}

const (
	succeeded = pb.TaskState_TASK_STATE_SUCCEEDED
	failed    = pb.TaskState_TASK_STATE_FAILED
	cancelled = pb.TaskState_TASK_STATE_CANCELLED
)

func TestDraw_SmallGraph_HasEachTaskBelowAllItsDependencies(t *testing.T) {
	all := tasks{}
	all.add("a", "f", succeeded, "deleted")
	all.add("b", "f", failed, "a")
	all.add("c", "f", succeeded, "a")
	all.add("d", "f", cancelled, "a", "b", "c")
	d := all.draw(t, "d", "b", 100)
	if got, want := rows(d), "deleted[{GONE 1}] | a[{SUCCEEDED 1}] | b![{FAILED 1}] c[{SUCCEEDED 1}] | d[{CANCELLED 1}]"; got != want || len(d.Edges) != 6 {
		t.Errorf("%s with %d edges; want %s with 6", got, len(d.Edges), want)
	}
}

func join(n int) tasks {
	all, ids := tasks{}, []string{}
	for i := range n {
		ids = append(ids, fmt.Sprint("page-", i))
		all.add(ids[i], "ocr", map[bool]pb.TaskState{true: failed, false: succeeded}[i%100 == 7])
	}
	all.add("book", "merge", cancelled, ids...)
	return all
}

func TestDraw_LargeGraph_IsFoldedByFunctionExceptTheCause(t *testing.T) {
	d := join(1000).draw(t, "book", "page-7", 10_000)
	if got, want := rows(d), "page-[{FAILED 9} {SUCCEEDED 990}] page-7![{FAILED 1}] | book[{CANCELLED 1}]"; got != want || len(d.Edges) != 2 {
		t.Errorf("%s with %d edges; want %s with 2", got, len(d.Edges), want)
	}
}

func TestDraw_ManyFunctions_CountsTheTasksWithoutABox(t *testing.T) {
	all := tasks{}
	all.add("0", "f0", succeeded)
	for i := 1; i < 100; i++ {
		all.add(fmt.Sprint(i), fmt.Sprint("f", i), succeeded, fmt.Sprint(i-1))
	}
	if d := all.draw(t, "99", "", 1000); len(d.Boxes) != maxBoxes || d.Omitted != 100-maxBoxes {
		t.Errorf("%d boxes, and %d tasks without one", len(d.Boxes), d.Omitted)
	}
}

func TestDraw_IDsUsedAgainInACircle_Ends(t *testing.T) {
	all := tasks{}
	all.add("a", "f", succeeded, "b", "c")
	all.add("b", "f", succeeded, "a")
	all.add("c", "f", succeeded, "a")
	if d := all.draw(t, "c", "", 100); len(d.Boxes) != 3 {
		t.Error(rows(d))
	}
}

func TestRead_MoreTasksThanTheLimit_LeavesTheRestUnread(t *testing.T) {
	all := join(1000)
	var reads atomic.Int32
	nodes, err := Read(t.Context(), all["book"], func(ctx context.Context, id string) (*pb.Task, error) {
		reads.Add(1)
		return all.get(ctx, id)
	}, 300)
	if d := Draw(nodes, ""); err != nil || reads.Load() != 300 || d.Unread != 700 {
		t.Errorf("%d reads, %d unread, %v", reads.Load(), d.Unread, err)
	}
}

func TestRead_TimeRunsOut_LeavesTheRestUnread(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		ctx, cancel := context.WithTimeout(t.Context(), time.Second)
		defer cancel()
		nodes, err := Read(ctx, join(50)["book"], func(ctx context.Context, _ string) (*pb.Task, error) {
			<-ctx.Done()
			return nil, ctx.Err()
		}, 300)
		if d := Draw(nodes, ""); err != nil || d.Unread != 50 {
			t.Errorf("%d unread, %v", d.Unread, err)
		}
	})
}

func TestRead_StoreFails_ReturnsTheError(t *testing.T) {
	broken := errors.New("broken")
	_, err := Read(t.Context(), join(3)["book"], func(context.Context, string) (*pb.Task, error) { return nil, broken }, 300)
	if !errors.Is(err, broken) {
		t.Error(err)
	}
}
