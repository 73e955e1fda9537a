//go:build unix

package compat

import (
	"fmt"
	"io"
	"net/http"
	"os"
	"path/filepath"
	"strings"
	"testing"

	pb "reparto/gen/reparto/v1"
	"reparto/internal/test/testkit"
)

// leaveDormant stores two runs that have a clean-up and wait for an answer. Once all six tasks are cold, it adds a
// repaired run and stops.
func leaveDormant(t *testing.T, by programs, location, dir string) {
	t.Helper()
	address := testkit.FreePort(t)
	b := by.open(t, location, dir, "--auth", "", "--max-warm-tasks", "1", "--http", address)
	w := b.register("order")
	for i, id := range []string{"answered", "cancelled"} {
		if refusal := b.enqueue(shop, &pb.EnqueueTask{TaskId: id, Function: "order"}).GetError(); refusal != nil {
			t.Fatal(refusal)
		}
		a := w.next()
		w.save(a, 1, &pb.Save{Children: []*pb.Child{
			{Name: "undo", OnAbort: true, Task: &pb.EnqueueTask{Function: "child"}},
			{Name: "ask", Task: &pb.EnqueueTask{Function: "child", Manual: true}},
		}})
		w.suspend(a, 2, &pb.Suspend{Children: []string{"ask"}})
		testkit.Eventually(t, "the run is cold", func() bool {
			return strings.Contains(metricsAt(t, address), fmt.Sprintf("\nreparto_cold_tasks %d\n", 3*(i+1)))
		})
	}
	w.leave()
	f := &filler{balancer: b, report: newReport(), round: "only"}
	f.addOverlapped()
	f.addRepaired()
	stop(t, b.Process)
}

func metricsAt(t *testing.T, address string) string {
	t.Helper()
	request := must(http.NewRequestWithContext(t.Context(), http.MethodGet, "http://"+address+"/metrics", nil))(t)
	response, err := http.DefaultClient.Do(request)
	check(t, err)
	defer response.Body.Close()
	return string(must(io.ReadAll(response.Body))(t))
}

// wantDormantToGoOn ends a child and a parent of leaveDormant, and checks that their relatives follow.
func (b *balancer) wantDormantToGoOn() {
	b.t.Helper()
	child := func(parent string, manual bool) string {
		list := &pb.ListTasksRequest{Filter: &pb.TaskFilter{ParentId: parent}}
		for _, found := range must(b.tasks().ListTasks(b.as(operator), list))(b.t).GetTasks() {
			if found.GetManual() == manual {
				return found.GetTaskId()
			}
		}
		b.t.Fatalf("%s lacks a child", parent)
		return ""
	}
	b.answer(child("answered", true), "yes")
	b.await("answered", queued)
	must(b.tasks().CancelTask(b.as(operator), &pb.CancelTaskRequest{TaskId: "cancelled"}))(b.t)
	b.await(child("cancelled", true), pb.TaskState_TASK_STATE_CANCELLED)
	b.await(child("cancelled", false), queued)
}

// With -fixture.by, the test adds a fixture instead.
func TestFixtures_DormantRuns_GoOn(t *testing.T) {
	testkit.Long(t)
	t.Parallel()
	t.Run("dormant", func(t *testing.T) {
		if *fixtureBy != "" {
			writeDormant(t, programs(*fixtureBy))
			return
		}
		all := fixtures(t, "dormant-*")
		if len(all) == 0 {
			t.Fatal("the fixture is missing: run .ci/fixture HEAD dormant")
		}
		for _, path := range all {
			commit := strings.Split(strings.TrimSuffix(filepath.Base(path), ".zip"), "-")[2]
			for name, k := range kinds {
				dir := filepath.Join(unpack(t, path), name)
				b := today(t).openForRuns(t, k.restore(t, dir), dir)
				b.wantDormantToGoOn()
				b.wantOverlap(commit, "only.overlapped")
				if isAtLeast(t, commit, firstWithAnchors) {
					b.wantAnchors("only.repaired")
				}
			}
		}
	})
}

func writeDormant(t *testing.T, by programs) {
	t.Helper()
	all, versions := t.TempDir(), map[string]int{}
	for name, k := range kinds {
		dir := filepath.Join(all, name)
		check(t, os.Mkdir(dir, 0o700))
		location := k.create(t, dir)
		leaveDormant(t, by, location, dir)
		versions[name] = k.save(t, by, location, dir)
	}
	pack(t, "dormant", versions["file"], by, all)
}
