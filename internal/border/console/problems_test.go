package console

import (
	"context"
	"encoding/json"
	"errors"
	"fmt"
	"html"
	"net/http"
	"net/http/httptest"
	"regexp"
	"strings"
	"sync/atomic"
	"testing"
	"testing/synctest"
	"time"

	"google.golang.org/grpc"
	"google.golang.org/protobuf/proto"
	"google.golang.org/protobuf/types/known/durationpb"
	"google.golang.org/protobuf/types/known/timestamppb"

	pb "reparto/gen/reparto/v1"
	"reparto/internal/core/task"
	"reparto/internal/engine/dispatch"
	"reparto/internal/engine/mail"
	"reparto/internal/store/memory"
	"reparto/internal/store/storetest"
)

// visible returns the text of a page without its markup.
func visible(page string) string {
	return html.UnescapeString(strings.Join(strings.Fields(regexp.MustCompile(`<[^>]*>`).ReplaceAllString(page, " ")), " "))
}

// shows checks that a page has some texts, and lacks those that begin with "!".
func shows(t *testing.T, page string, texts ...string) {
	t.Helper()
	got := visible(page)
	for _, text := range texts {
		if want, lacks := strings.CutPrefix(text, "!"); strings.Contains(got, want) == lacks {
			t.Errorf("want %q in: %.3000s", text, got)
		}
	}
}

// ended returns the change that stores a task which has ended some time ago.
func ended(id, function string, state task.State, ago time.Duration) task.Change {
	r := full(id, state)
	r.Function, r.Finished, r.Outcome.Failure.Message = function, time.Now().Add(-ago), "message of "+id
	return storetest.New(r)
}

func TestProblems_StoredFailures_AreCountedByFunctionForAnHour(t *testing.T) {
	store := memory.New()
	storetest.Write(t, store, ended("a", "sum", task.Failed, time.Minute), ended("b", "sum", task.Failed, 59*time.Minute),
		ended("c", "sum", task.Failed, 61*time.Minute), ended("d", "old", task.Failed, 2*time.Hour), ended("e", "mail", task.Expired, 0))
	_, _, page := open(t, store, nil).get("")
	shows(t, page, "Failed in the last hour 2 4 kept for a retry", "sum: 2 failed tasks in the last hour. Show 2 × X · KeyError message of a", "mail: 1 expired task", "!old:", "!No problems")
	if !strings.Contains(page, `href="/console/tasks/a"`) {
		t.Error("the last failure is no link")
	}
}

func TestProblems_StoredCallHasFailed_IsNone(t *testing.T) {
	store, call := memory.New(), ended("a", "sum", task.Failed, time.Second)
	call.Record.Durable.Submitted = true
	storetest.Write(t, store, call)
	_, _, page := open(t, store, nil).get("")
	shows(t, page, "No problems found.", "0 kept")
}

func TestProblems_NothingIsWrong_SaysSo(t *testing.T) {
	_, _, page := open(t, memory.New(), nil).get("")
	shows(t, page, "No problems found.", "Failed in the last hour 0 0 kept")
}

func TestProblems_StoreCannotList_NeverSaysNone(t *testing.T) {
	_, _, page := open(t, unindexed{memory.New()}, nil).get("")
	shows(t, page, "Failed tasks could not be checked", "Failed in the last hour ? ? kept", "!No problems")
}

func TestProblems_WorkerIsLostThreeTimes_IsNamed(t *testing.T) {
	s := open(t, memory.New(), nil)
	for i := range 3 {
		_, _, page := s.get("")
		shows(t, page, "No problems found.")
		w, err := s.backend.Attach(dispatch.Registration{WorkerID: fmt.Sprint("w", i), Address: "10.0.0.7:1", Slots: 1, Functions: []string{"f"}})
		if err != nil {
			t.Fatal(err)
		}
		w.Detach(dispatch.ErrBroken)
	}
	_, _, page := s.get("")
	shows(t, page, "w2 from 10.0.0.7 keeps dying: lost 3 times in the last hour", "its connection broke")
	_, _, page = s.get("workers")
	shows(t, page, "w2 from 10.0.0.7 keeps dying")
}

func TestProblems_TasksWait_LinkToTheOldest(t *testing.T) {
	store, old, young := memory.New(), full("old-1", task.Queued), full("young-1", task.Queued)
	for r, age := range map[*task.Record]time.Duration{old: time.Hour, young: time.Minute} {
		r.Enqueued, r.Due, r.Deadline, r.Durable.RunAt = time.Now().Add(-age), time.Now().Add(-age), time.Now().Add(time.Hour), time.Time{}
	}
	young.Seq++
	storetest.Write(t, store, storetest.New(old), storetest.New(young))
	s := open(t, store, nil)
	_, _, page := s.get("")
	link := regexp.MustCompile(`href="/console/([^"]*)">Oldest tasks`).FindStringSubmatch(page)
	if link == nil {
		t.Fatal(page)
	}
	_, _, page = s.get(html.UnescapeString(link[1]))
	shows(t, page, "old-1", "!young-1")
}

// canned is a balancer that answers each call with the message of its type, if there is one.
type canned struct {
	grpc.ClientConnInterface
	answers  []proto.Message
	listings atomic.Int64 // calls of ListTasks
}

func (c *canned) Invoke(_ context.Context, method string, _, reply any, _ ...grpc.CallOption) error {
	if method == pb.TaskService_ListTasks_FullMethodName {
		c.listings.Add(1)
	}
	for _, a := range c.answers {
		if to, ok := reply.(proto.Message); ok && proto.MessageName(to) == proto.MessageName(a) {
			proto.Merge(to, a)
		}
	}
	return nil
}

func (c *canned) console(t *testing.T, o Options) *Console {
	t.Helper()
	c.answers = append(c.answers, &pb.GetServerInfoResponse{Time: timestamppb.Now()})
	o.Connect = func(*http.Request, string) grpc.ClientConnInterface { return c }
	pages := New(o)
	t.Cleanup(pages.Close)
	return pages
}

func load(t *testing.T, c *Console, path string) string {
	t.Helper()
	w := httptest.NewRecorder()
	c.ServeHTTP(w, httptest.NewRequestWithContext(t.Context(), http.MethodGet, "/console/"+path, nil))
	return w.Body.String()
}

func TestProblems_QueuesWorkersAndSchedules_AreNamedIfInTrouble(t *testing.T) {
	minute, longAgo := durationpb.New(time.Minute), timestamppb.New(time.Now().Add(-2*time.Hour))
	skipped := &pb.ScheduleRun{Status: pb.RunStatus_RUN_STATUS_SKIPPED_OVERLAP, Skipped: 7, ScheduledTime: longAgo}
	c := (&canned{answers: []proto.Message{
		&pb.ListFunctionsResponse{Functions: []*pb.Function{
			{Name: "slow", Workers: 1, Queued: 9, OldestAge: minute},
			{Name: "limited", Workers: 1, Queued: 2, Limited: 2, OldestAge: minute},
			{Name: "fine", Workers: 1, Queued: 9, OldestAge: durationpb.New(time.Second)},
		}},
		&pb.ListWorkersResponse{Workers: []*pb.Worker{
			{WorkerId: "hung", Slots: 4, StuckSlots: 3, Running: []*pb.Running{{Function: "slow", Cancelled: true}, {Function: "fine"}}}, {WorkerId: "well"},
		}},
		&pb.ListSchedulesResponse{Schedules: []*pb.Schedule{
			{ScheduleId: "failing", Failures: 5},
			{ScheduleId: "stopped", Failures: 1, Paused: true, PausedByFailures: true},
			{ScheduleId: "blocked", Problem: "the queue is full"},
			{ScheduleId: "skipping", LastRuns: []*pb.ScheduleRun{skipped}},
			{ScheduleId: "recovered", LastRuns: []*pb.ScheduleRun{{EnqueueTime: longAgo}, skipped}},
			{ScheduleId: "by-hand", Failures: 5, Paused: true},
		}},
	}}).console(t, Options{})
	shows(t, load(t, c, ""), "The workers of slow are behind. Tasks that wait: 9. The oldest has waited 60 s.", "limited is at a limit", "!of fine",
		"hung: hung handlers hold 3 of 4 slots (slow).", "!well",
		"failing: the last 5 runs failed.", "stopped: the last run failed; paused by failures.", "blocked: blocked (the queue is full).",
		"skipping: 7 runs skipped (an earlier run had not ended).", "!recovered", "!by-hand")
	shows(t, load(t, c, "function?name=slow"), "are behind", "hung handlers", "!is at a limit", "!failing", "Median run time", "Median wait", "99th percentile")
}

// neighbours are balancers with fixed replies.
type neighbours []mail.Reply[json.RawMessage]

func (neighbours) Serve(string, mail.Handler) {}

func (n neighbours) AskOthers(context.Context, mail.Question) []mail.Reply[json.RawMessage] { return n }

func TestProblems_OtherBalancers_AreIncludedOrNamed(t *testing.T) {
	answer, err := json.Marshal(recent{Health: Health{StoreError: "disk full", LinkError: "refused"}, Tallies: map[string]tally{"sum": {Failed: 4}}})
	if err == nil {
		answer, err = json.Marshal(answer) // as base64
	}
	if err != nil {
		t.Fatal(err)
	}
	c := (&canned{answers: []proto.Message{
		&pb.ListFunctionsResponse{Coverage: &pb.Coverage{Node: "a", Nodes: []string{"a", "b", "c"}, SilentNodes: []string{"d"}}},
	}}).console(t, Options{Others: neighbours{{Balancer: "b", Answer: answer}, {Balancer: "c", Err: errors.New("too old")}}})
	shows(t, load(t, c, ""), "b: The store fails, so no tasks can be enqueued: disk full", "b: No tasks are exchanged with other balancers: refused",
		"sum: 4 failed tasks in the last hour. The store has none", "The balancer d does not answer.", "Not fully checked: c, d.")
}

func TestProblems_EndlessFailures_CostLittleAndSaySo(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		page := &pb.ListTasksResponse{NextPageToken: "more"}
		for i := range 20 {
			page.Tasks = append(page.Tasks, &pb.Task{Function: fmt.Sprint("f", i), FinishTime: timestamppb.Now()})
		}
		balancer := &canned{answers: []proto.Message{page}}
		c := balancer.console(t, Options{})
		shows(t, load(t, c, ""), "Failed in the last hour ≥ 60 ≥ 60 kept", "Further problems of this kind: 12.", "Failed tasks: too many to check all.")
		perSurvey := balancer.listings.Swap(0)
		ctx, leave := context.WithTimeout(t.Context(), 52*time.Second)
		defer leave()
		updates := httptest.NewRequestWithContext(ctx, http.MethodGet, "/console/", nil)
		updates.Header.Set("Accept", "text/event-stream")
		c.ServeHTTP(httptest.NewRecorder(), updates)
		if n := balancer.listings.Load(); perSurvey != 6 || n != 10*perSurvey {
			t.Errorf("%d listings for the page, and %d for 52 s of updates", perSurvey, n)
		}
	})
}

func TestCharts_AfterADay_ShowEachRangeAndKeepPeaks(t *testing.T) {
	var h history
	start, samples := time.Now(), int(25*time.Hour/sampleTime)
	for i := range samples + 4 {
		r := Reading{Function: "f", Failed: int64(i % 1000 * 10)} // the counter starts again and again
		if i == samples-360 {
			r.Queued = 77
		}
		h.add(start.Add(time.Duration(i)*sampleTime), Sample{Functions: []Reading{r, {Function: "idle", Workers: 1}}})
	}
	for of, want := range map[timeRange]struct{ points, peak int }{lastTenMinutes: {121, 0}, lastHour: {61, 77}, lastDay: {97, 77}} {
		points, peak := h.points("f", of), 0
		for _, p := range points {
			peak = max(peak, int(p.values[queuedTasks]))
		}
		if last := points[len(points)-1]; len(points) != want.points || peak != want.peak || last.values[failureRate] != 2 || len(h.periods[of][0].functions) != 1 {
			t.Errorf("%s: %d points with the peak %d, the last %v", timeRanges[of].name, len(points), peak, last)
		}
	}
	if n := h.tallies()["f"].Failed; n < 7190 || n > 7320 {
		t.Errorf("%d failures in the last hour, want 7200 and up to a minute's more", n)
	}
	s := open(t, memory.New(), nil)
	_, _, page := s.get("?range=24h")
	shows(t, page, "24 h ago")
	if code, _, _ := s.get("?range=week"); code != http.StatusBadRequest {
		t.Errorf("an unknown range: status %d", code)
	}
}
