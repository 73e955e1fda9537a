package console

import (
	"context"
	"slices"
	"strings"
	"sync"
	"testing"

	pb "reparto/gen/reparto/v1"
	"reparto/internal/engine/dispatch"
	"reparto/internal/store/memory"
	"reparto/internal/test/testkit"
)

// pageLinks returns the links of a page.
func (s *site) pageLinks(path string) []string {
	s.t.Helper()
	_, _, page := s.get(path)
	return linksOf(s.parse(page))
}

// attachWorker connects the worker w, which has one slot and finishes no task.
func (s *site) attachWorker(functions ...string) {
	s.t.Helper()
	w, err := s.backend.Attach(dispatch.Registration{WorkerID: "w", Slots: 1, Functions: functions})
	if err != nil {
		s.t.Fatal(err)
	}
	s.t.Cleanup(func() { w.Detach(dispatch.ErrBroken) })
}

func (s *site) awaitCounts(queued, running int64) {
	s.t.Helper()
	testkit.Eventually(s.t, "the balancer has the tasks", func() bool {
		info, err := s.other().admin.GetServerInfo(s.t.Context(), &pb.GetServerInfoRequest{})
		return err == nil && info.GetQueued() == queued && info.GetRunning() == running
	})
}

func TestPages_OnlyCalls_LinkNeitherThemNorEmptyLists(t *testing.T) {
	s := open(t, memory.New(), nil)
	s.attachWorker("f")
	ctx, cancel := context.WithCancel(t.Context())
	var calls sync.WaitGroup
	defer calls.Wait()
	defer cancel()
	for _, id := range []string{"call-1", "call-2", "call-3"} {
		call := &pb.SubmitRequest{Function: "f", TaskId: id}
		calls.Go(func() { _, _ = s.other().tasks.Submit(ctx, call) }) // is cancelled
	}
	s.awaitCounts(2, 1)

	notes := map[string]string{"": "OnlyCalls", "function?name=f": "OnlyCalls", "worker?id=w": "IsCall"}
	for path, note := range notes {
		_, _, page := s.get(path)
		shows(t, page, words[note].en)
		for _, link := range linksOf(s.parse(page)) {
			isList := strings.Contains(link, "state=QUEUED") || strings.Contains(link, "state=RUNNING")
			if isList || strings.HasPrefix(link, "tasks/") {
				t.Errorf("the page %q links to %s", path, link)
			}
		}
	}
	_, _, list := s.get("tasks?state=QUEUED")
	shows(t, list, "Calls are not stored")
}

func TestPages_StoredTasks_LinkThemAndTheirLists(t *testing.T) {
	s := open(t, memory.New(), nil)
	s.attachWorker("f")
	jobs := []*pb.EnqueueTask{{Function: "f", TaskId: "job-1"}, {Function: "f", TaskId: "job-2"}}
	if _, err := s.other().tasks.Enqueue(t.Context(), &pb.EnqueueRequest{Tasks: jobs}); err != nil {
		t.Fatal(err)
	}
	s.awaitCounts(1, 1)
	for path, link := range map[string]string{
		"": "tasks?children=true&state=QUEUED", "function?name=f": "tasks?children=true&function=f&state=RUNNING",
		"worker?id=w": "tasks/job-1",
	} {
		testkit.Eventually(t, "the page "+path+" links to "+link, func() bool {
			return slices.Contains(s.pageLinks(path), link)
		})
	}
}

func TestSchedule_TaskOfARunIsGone_IsNotLinked(t *testing.T) {
	s := open(t, memory.New(), nil)
	api, ctx := s.other(), t.Context()
	s.putSchedule("s")
	if _, err := api.schedules.TriggerSchedule(ctx, &pb.TriggerScheduleRequest{ScheduleId: "s"}); err != nil {
		t.Fatal(err)
	}
	isTask := func(link string) bool { return strings.HasPrefix(link, "tasks/") }
	testkit.Eventually(t, "the run is linked", func() bool {
		return slices.ContainsFunc(s.pageLinks("schedule?id=s"), isTask)
	})
	all := &pb.TaskFilter{Function: "f"}
	if _, err := api.tasks.CancelTasks(ctx, &pb.CancelTasksRequest{Filter: all}); err != nil {
		t.Fatal(err)
	}
	if _, err := api.tasks.DeleteTasks(ctx, &pb.DeleteTasksRequest{Filter: all}); err != nil {
		t.Fatal(err)
	}
	_, _, page := s.get("schedule?id=s")
	shows(t, page, words["IsGone"].en)
	if slices.ContainsFunc(linksOf(s.parse(page)), isTask) {
		t.Errorf("the page links to a task that was deleted: %s", page)
	}
}
