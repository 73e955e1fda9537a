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
	"slices"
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
	"reparto/internal/engine/problem"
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
	shows(t, page, "Failed in the last hour 2 4 kept for a retry", "sum: 2 failed tasks in the last hour.", "reparto list --function sum --state failed Show 2 × X · KeyError message of a", "mail: 1 expired task", "!old:", "!No problems")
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
	if _, err := s.backend.PauseFunction(t.Context(), old.Function, true); err != nil {
		t.Fatal(err)
	}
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
	listings atomic.Int64 // calls of ListProblems
}

func (c *canned) Invoke(_ context.Context, method string, _, reply any, _ ...grpc.CallOption) error {
	if method == pb.AdminService_ListProblems_FullMethodName {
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

func TestProblemLooks_EachKind_HasAHeadingAndATranslationWithTheSameValues(t *testing.T) {
	values := func(texts ...string) []string {
		names := regexp.MustCompile(`[{ $]\.([a-z_]+)`).FindAllString(strings.Join(texts, ""), -1)
		for i := range names {
			names[i] = names[i][2:]
		}
		slices.Sort(names)
		return slices.Compact(names)
	}
	for _, row := range problem.Table {
		look := problemLooks[row.Kind]
		if _, isWord := words[look.heading]; !isWord || look.text == "" || look.remedy == "" {
			t.Errorf("%s lacks a heading or a translation", row.Kind)
		}
		if en, es := values(row.Text, row.Remedy), values(look.text, look.remedy); !slices.Equal(en, es) {
			t.Errorf("%s uses %v, and its translation %v", row.Kind, en, es)
		}
	}
	if len(problemLooks) != len(problem.Table) {
		t.Errorf("%d kinds have %d translations", len(problem.Table), len(problemLooks))
	}
}

func TestProblems_ListOfACluster_IsFormatted(t *testing.T) {
	number := func(name string, n int64) *pb.ProblemDetail {
		return &pb.ProblemDetail{Name: name, Value: &pb.ProblemDetail_Number{Number: n}}
	}
	waited := &pb.ProblemDetail{Name: "waited", Value: &pb.ProblemDetail_Duration{Duration: durationpb.New(time.Minute)}}
	occupant := &pb.ProblemDetail{Name: "occupant", Value: &pb.ProblemDetail_Text{Text: "video"}}
	covered := &pb.Coverage{Node: "a", Nodes: []string{"a", "b"}, OutdatedNodes: []string{"old"}}
	c := (&canned{answers: []proto.Message{
		&pb.ListFunctionsResponse{Functions: []*pb.Function{{Name: "ocr"}, {Name: "video"}}},
		&pb.ListProblemsResponse{Coverage: covered, Unchecked: []*pb.UncheckedArea{{Area: "pools"}}, Problems: []*pb.Problem{
			{Kind: "overloaded", Severity: "severe", Function: "ocr", Node: "b", FileKeys: []string{"max-wait: 6s"}, Details: []*pb.ProblemDetail{waited}},
			{
				Kind: "worker_failing", Severity: "severe", Function: "ocr", Subject: "-gpu", Node: "a", Arguments: []string{"drain", "--", "-gpu"},
				Errors: []*pb.ProblemError{{Last: &pb.RecentError{Reason: "PANIC", Message: "nil map", Ago: seconds(2)}}},
			},
			{Kind: "long_wait", Severity: "minor", Function: "tts", Node: "a", Details: []*pb.ProblemDetail{number("count", 1200), waited, occupant}},
			{Kind: "of_a_later_release", Node: "b", Problem: "it is odd", Remedy: "look"},
		}},
	}}).console(t, Options{CommandFlags: func(host string) []string { return []string{"--balancer", host + ":1"} }})
	overload := "b: ocr is overloaded: its calls wait about 60 s"
	page := load(t, c, "")
	shows(t, page, overload, "start too late: max-wait: 6s Set that in the file",
		"drain it: reparto drain --balancer example.com:1 -- -gpu", "Last error, 2 s ago : PANIC nil map",
		"a: The workers of tts are behind; tasks that wait: 1,200", "b: It is odd. Look.",
		"Pools of workers: too many to check all.", "Not fully checked: old.", "!No problems")
	if n := strings.Count(page, `<li class="severe">`); n != 2 {
		t.Errorf("%d problems are red, want 2", n)
	}
	shows(t, load(t, c, "function?name=ocr"), overload, "reparto drain", "!tts", "!It is odd")
	shows(t, load(t, c, "function?name=video"), "video holds their slots", "!ocr")
}

// neighbours are balancers with fixed replies.
type neighbours []mail.Reply[json.RawMessage]

func (neighbours) Serve(string, mail.Handler) {}

func (n neighbours) AskOthers(context.Context, mail.Question) []mail.Reply[json.RawMessage] { return n }

func TestFigures_OtherBalancers_AreIncludedOrNamed(t *testing.T) {
	answer, err := json.Marshal(recent{Tallies: map[string]tally{"sum": {Failed: 4}}})
	if err == nil {
		answer, err = json.Marshal(answer) // as base64
	}
	if err != nil {
		t.Fatal(err)
	}
	c := (&canned{answers: []proto.Message{
		&pb.ListFunctionsResponse{Coverage: &pb.Coverage{Node: "a", Nodes: []string{"a", "b", "c"}, SilentNodes: []string{"d"}}},
	}}).console(t, Options{Others: neighbours{{Balancer: "b", Answer: answer}, {Balancer: "c", Err: errors.New("too old")}}})
	shows(t, load(t, c, ""), "Failed in the last hour 4 ", "Not fully checked: c, d.")
}

func TestProblems_EndlessFailures_CostLittleAndSaySo(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		list := &pb.ListProblemsResponse{FailedTasks: 60, Unchecked: []*pb.UncheckedArea{{Area: "tasks"}}}
		for i := range 20 {
			failed := &pb.ProblemDetail{Name: "failed", Value: &pb.ProblemDetail_Number{Number: 3}}
			list.Problems = append(list.Problems, &pb.Problem{Kind: "tasks_failed", Function: fmt.Sprint("f", i), Details: []*pb.ProblemDetail{failed}})
		}
		balancer := &canned{answers: []proto.Message{list}}
		c := balancer.console(t, Options{})
		shows(t, load(t, c, ""), "Failed in the last hour ≥ 60 ≥ 60 kept", "Further problems of this kind: 12.", "Failed tasks: too many to check all.")
		perPage := balancer.listings.Swap(0)
		ctx, leave := context.WithTimeout(t.Context(), 52*time.Second)
		defer leave()
		updates := httptest.NewRequestWithContext(ctx, http.MethodGet, "/console/", nil)
		updates.Header.Set("Accept", "text/event-stream")
		c.ServeHTTP(httptest.NewRecorder(), updates)
		if n := balancer.listings.Load(); perPage != 1 || n != 10 {
			t.Errorf("%d listings for the page, and %d for 52 s of updates", perPage, n)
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
		h.add(start.Add(time.Duration(i)*sampleTime), Sample{Functions: []Reading{r, {Function: "idle"}}})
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
