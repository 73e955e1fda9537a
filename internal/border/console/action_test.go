package console

import (
	"context"
	"io/fs"
	"net/http"
	"net/http/httptest"
	"regexp"
	"slices"
	"strconv"
	"strings"
	"sync"
	"sync/atomic"
	"testing"
	"testing/synctest"
	"time"

	"google.golang.org/grpc"
	"google.golang.org/protobuf/types/known/durationpb"

	pb "reparto/gen/reparto/v1"
	"reparto/internal/api/limitform"
	"reparto/internal/core/task"
	"reparto/internal/engine/dispatch"
	"reparto/internal/store/memory"
	"reparto/internal/store/storetest"
	"reparto/internal/test/testkit"
)

const nothingDone = "Nothing was done."

func (s *site) wantStates(want string, ids ...string) {
	s.t.Helper()
	if got := s.states(ids...); got != want {
		s.t.Errorf("%v are %s, want %s", ids, got, want)
	}
}

// nextMillisecond waits until the versions of tasks can differ from the earlier ones.
func nextMillisecond(t *testing.T) {
	t.Helper()
	start := time.Now().UnixMilli()
	testkit.Eventually(t, "a millisecond has passed", func() bool { return time.Now().UnixMilli() > start })
}

func TestTemplates_EveryFormThatChanges_CarriesWhatWasShown(t *testing.T) {
	form := regexp.MustCompile(`(?s)<form[^>]* method="post"[^>]* action="\{\{base\}\}([^"]*)".*?</form>`)
	files, err := fs.Glob(templates, "templates/*.html")
	if err != nil {
		t.Fatal(err)
	}
	carrying := 0
	for _, file := range files {
		source, err := templates.ReadFile(file)
		if err != nil {
			t.Fatal(err)
		}
		for _, found := range form.FindAllStringSubmatch(string(source), -1) {
			if strings.Contains(found[0], "{{$.Shown ") && strings.Contains(found[0], `method="post" autocomplete="off"`) {
				carrying++
			} else if !slices.Contains([]string{"signin", "signout", "language"}, found[1]) {
				t.Errorf("%s: the form for %s lacks $.Shown, or lets browsers restore it", file, found[1])
			}
		}
	}
	if carrying < 10 {
		t.Errorf("only %d forms were found", carrying)
	}
}

func TestRetry_SentTwice_RetriesOnceAndSaysSoTwice(t *testing.T) {
	s := open(t, memory.New(), nil)
	s.manual("a")
	s.end("reject", "a")
	retry := s.form("tasks/a", "tasks/a/retry")
	retry.send()
	s.end("reject", "a")
	_, _, page := retry.send()
	shows(t, page, "You have retried the task a.")
	s.wantStates("FAILED", "a")
}

func TestRetry_TaskHasFailedAgain_DoesNothing(t *testing.T) {
	s := open(t, memory.New(), nil)
	s.manual("a")
	s.end("reject", "a")
	mine := s.form("tasks/a", "tasks/a/retry")
	s.form("tasks/a", "tasks/a/retry").send()
	nextMillisecond(t)
	s.end("reject", "a")
	_, at, page := mine.send()
	shows(t, page, nothingDone+" The task a had changed")
	if s.wantStates("FAILED", "a"); at != "tasks/a" {
		t.Errorf("the page is %s", at)
	}
}

func TestForms_AnotherTaskHasTheID_DoNothing(t *testing.T) {
	for action, fields := range map[string][]string{"answer": {"do", "approve"}, "cancel": nil} {
		s := open(t, memory.New(), nil)
		s.manual("a")
		mine := s.form("tasks/a", "tasks/a/"+action)
		s.end("cancel", "a")
		s.post("bulk", "do", "delete", "id", "a")
		_, at, page := mine.send(fields...)
		if at == "tasks" {
			shows(t, page, nothingDone+" The task a was already gone.")
		} else if action == "cancel" {
			t.Errorf("cancel of a deleted task leads to %s", at)
		}
		nextMillisecond(t)
		s.manual("a")
		_, _, page = mine.send(fields...)
		shows(t, page, nothingDone+" The task a had changed")
		s.wantStates("SCHEDULED", "a")
	}
}

func TestAnswer_AnotherOperatorWasFirst_ReturnsToTheList(t *testing.T) {
	s := open(t, memory.New(), nil)
	s.manual("a", "b")
	mine := s.form("approvals", "tasks/a/answer")
	s.end("approve", "a")
	_, at, page := mine.send("do", "approve")
	shows(t, page, nothingDone+" The task a had changed")
	if s.wantStates("SUCCEEDED SCHEDULED", "a", "b"); at != "approvals" {
		t.Errorf("the page is %s", at)
	}
}

func TestCancel_TaskHasSucceeded_SaysThatNothingWasDone(t *testing.T) {
	s := open(t, memory.New(), nil)
	s.manual("a")
	s.end("approve", "a")
	_, _, page := s.post("tasks/a/cancel") // as if it had ended after the check
	shows(t, page, nothingDone, "!You have cancelled")
}

func TestCancel_TaskHasGotADependent_DoesNothing(t *testing.T) {
	s := open(t, memory.New(), nil)
	s.manual("a")
	s.enqueue("", &pb.EnqueueTask{TaskId: "b", Function: "f", After: &pb.After{TaskIds: []string{"a"}}})
	mine := s.form("tasks/a", "tasks/a/cancel")
	s.enqueue("", &pb.EnqueueTask{TaskId: "c", Function: "f", After: &pb.After{TaskIds: []string{"b"}}})
	_, _, page := mine.send()
	shows(t, page, nothingDone, "Cancel 3 tasks")
	s.wantStates("SCHEDULED", "a")
	s.form("tasks/a", "tasks/a/cancel").send()
	s.wantStates("CANCELLED", "a")
}

func TestSchedule_PutAgainUnchanged_ItsFormStillActs(t *testing.T) {
	s := open(t, memory.New(), nil)
	s.putSchedule("nightly")
	mine := s.form("schedule?id=nightly", "schedule/trigger")
	s.form("schedule?id=nightly", "schedule/trigger").send()
	s.putSchedule("nightly")
	_, _, page := mine.by("schedule/pause").send()
	shows(t, page, "You have paused the schedule nightly.")
}

func TestSchedule_CallerMayReadNoTask_LinksNone(t *testing.T) {
	s := open(t, memory.New(), map[string]string{"ops": "administer: true, submit: ['*']", "clock": "schedule: ['*']"})
	conn := s.console.o.Connect(httptest.NewRequest(http.MethodGet, "/", nil), s.tokens["ops"])
	nightly := &pb.Schedule{ScheduleId: "nightly", Cron: []string{"0 0 * * *"}, Task: &pb.EnqueueTask{Function: "f"}}
	if _, err := pb.NewScheduleServiceClient(conn).PutSchedule(t.Context(), &pb.PutScheduleRequest{Schedule: nightly}); err != nil {
		t.Fatal(err)
	}
	s.post("signin", "token", s.tokens["ops"])
	s.post("schedule/trigger", "id", "nightly")
	s.post("signin", "token", s.tokens["clock"])
	_, _, page := s.get("schedule?id=nightly")
	if shows(t, page, "nightly@"); strings.Contains(page, `href="/console/tasks`) {
		t.Errorf("the page links tasks: %s", page)
	}
}

func TestRunNow_WaitWasMoved_DoesNothing(t *testing.T) {
	s := open(t, memory.New(), nil)
	s.enqueue("", &pb.EnqueueTask{TaskId: "a", Function: "f", Delay: durationpb.New(time.Hour)})
	mine := s.form("tasks/a", "tasks/a/run-now")
	later := &pb.RescheduleTaskRequest{TaskId: "a", Delay: durationpb.New(2 * time.Hour)}
	if _, err := s.other().tasks.RescheduleTask(t.Context(), later); err != nil {
		t.Fatal(err)
	}
	_, _, page := mine.send()
	shows(t, page, nothingDone)
	s.wantStates("SCHEDULED", "a")
	_, _, page = s.form("tasks/a", "tasks/a/run-now").send()
	shows(t, page, "You have ended the wait of the task a.")
	s.wantStates("QUEUED", "a")
}

func TestSignal_CopyReachesAnotherBalancer_SendsOne(t *testing.T) {
	s := open(t, memory.New(), nil)
	s.enqueue("", &pb.EnqueueTask{TaskId: "a", Function: "f"})
	form := s.form("tasks/a", "tasks/a/signal")
	form.send("name", "go")
	s.console.receipts.forget()
	form.send("name", "go")
	if got, err := s.other().basicTask("a"); err != nil || got.GetUnreadSignals() != 1 {
		t.Errorf("got %v, %v", got, err)
	}
}

// forget makes the console like that of another balancer.
func (rs *receipts) forget() {
	rs.mu.Lock()
	defer rs.mu.Unlock()
	rs.newer, rs.older = nil, nil
}

func TestSelected_TasksHaveChanged_AreCountedWithTheirReasons(t *testing.T) {
	s := open(t, memory.New(), nil)
	s.manual("a", "b", "c")
	list := s.form("tasks", "tasks/selected")
	s.end("approve", "a", "b")
	_, _, page := list.send("do", "cancel", "task", "a", "task", "b")
	shows(t, page, "Tasks cancelled: 0. Tasks that had already finished: 2.")

	s.end("reject", "c") // the list showed it waiting
	_, _, page = list.send("do", "retry", "task", "c")
	shows(t, page, "Tasks queued again: 0. Tasks that had changed since your page was shown, and were left alone: 1.")
	s.wantStates("FAILED", "c")

	_, _, page = s.form("tasks", "tasks/selected").send("do", "retry", "task", "a", "task", "b", "task", "c")
	shows(t, page, "Tasks queued again: 1. Tasks that were refused: 2, such as a (", "You have changed: c.")
	s.wantStates("SUCCEEDED SUCCEEDED SCHEDULED", "a", "b", "c")

	_, _, page = list.send("do", "retry")
	shows(t, page, "Select at least one task.")
}

func TestBulk_MoreTasksMatchAfterTheCount_ChangesOnlyThoseCounted(t *testing.T) {
	for do, want := range map[string]string{"delete": "gone FAILED", "retry": "SCHEDULED FAILED"} {
		s := open(t, memory.New(), nil)
		s.manual("early", "late")
		s.end("reject", "early")
		confirm := s.form("bulk?do="+do+"&function=pay&state=FAILED", "bulk")
		s.end("reject", "late")
		_, at, page := confirm.send()
		shows(t, page, ": 1. State: failed, Function: pay.", "!had changed")
		if s.wantStates(want, "early", "late"); at != "tasks?children=true&function=pay&state=FAILED" {
			t.Errorf("the page is %s", at)
		}
	}
}

func TestBulkCancel_TaskChangesItsStateAfterTheCount_IsCancelledUnlessTheStateSelects(t *testing.T) {
	for filter, want := range map[string]string{"": "CANCELLED CANCELLED QUEUED", "&state=QUEUED": "CANCELLED QUEUED QUEUED"} {
		s := open(t, memory.New(), nil)
		s.enqueue("", &pb.EnqueueTask{TaskId: "queued", Function: "f", Key: "k"},
			&pb.EnqueueTask{TaskId: "delayed", Function: "f", Key: "k", Delay: durationpb.New(time.Hour)})
		confirm := s.form("bulk?do=cancel&key=k"+filter, "bulk")
		s.post("tasks/delayed/run-now")
		s.enqueue("", &pb.EnqueueTask{TaskId: "new", Function: "f", Key: "k"})
		_, at, _ := confirm.send()
		if s.wantStates(want, "queued", "delayed", "new"); !strings.Contains(at, "key=k") {
			t.Errorf("the page %s has lost the key", at)
		}
	}
}

func TestBulkCancel_ByWorker_LeavesATaskThatHasStartedThereSince(t *testing.T) {
	s := open(t, memory.New(), nil)
	w, err := s.backend.Attach(dispatch.Registration{WorkerID: "w", Slots: 2, Functions: []string{"f"}})
	if err != nil {
		t.Fatal(err)
	}
	defer w.Detach(dispatch.ErrBroken)
	s.enqueue("", &pb.EnqueueTask{TaskId: "first", Function: "f"},
		&pb.EnqueueTask{TaskId: "next", Function: "f", Delay: durationpb.New(time.Hour)})
	s.awaitCounts(0, 1)
	confirm := s.form("bulk?do=cancel&worker=w", "bulk")
	s.post("tasks/next/run-now")
	testkit.Eventually(t, "the next task runs", func() bool { return s.states("next") == "RUNNING" })
	confirm.send()
	s.wantStates("CANCELLED RUNNING", "first", "next")
}

func TestBulkRetry_WouldTakeANewDependent_AsksAgain(t *testing.T) {
	s := open(t, memory.New(), nil)
	s.manual("a")
	s.end("reject", "a")
	confirm := s.form("bulk?do=retry&function=pay", "bulk")
	s.enqueue("", &pb.EnqueueTask{TaskId: "next", Function: "f", After: &pb.After{TaskIds: []string{"a"}}})
	testkit.Eventually(t, "the dependent has ended", func() bool { return s.states("next") == "CANCELLED" })
	_, _, page := confirm.send()
	shows(t, page, nothingDone+" The selection of tasks had changed")
	s.wantStates("FAILED CANCELLED", "a", "next")
	_, _, page = s.form("bulk?do=retry&function=pay", "bulk").send()
	shows(t, page, "Tasks queued again: 1.", "!had changed")
	s.wantStates("SCHEDULED SCHEDULED", "a", "next")
}

func TestBulk_FewerTasksRemain_SaysHowManyHadChanged(t *testing.T) {
	s := open(t, memory.New(), nil)
	s.manual("a", "b")
	confirm := s.form("bulk?do=cancel&function=pay", "bulk")
	s.end("approve", "a")
	_, _, page := confirm.send()
	shows(t, page, "Tasks cancelled: 1.", "were left alone: 1.")
}

func TestBulk_NoFilter_IsStillRefused(t *testing.T) {
	s := open(t, memory.New(), nil)
	s.manual("a")
	getCode, _, _ := s.get("bulk?do=cancel")
	postCode, _, _ := s.post("bulk", "do", "cancel", "counted_at", time.Now().Format(time.RFC3339Nano))
	if s.wantStates("SCHEDULED", "a"); getCode != http.StatusBadRequest || postCode != http.StatusBadRequest {
		t.Errorf("the statuses are %d and %d", getCode, postCode)
	}
}

func TestBulk_FilterHasAnEarlierEnd_KeepsIt(t *testing.T) {
	s := open(t, memory.New(), nil)
	s.manual("a")
	between := time.Now().UTC().Format(time.RFC3339Nano)
	s.manual("b")
	s.form("bulk?do=cancel&to="+between, "bulk").send()
	s.wantStates("CANCELLED SCHEDULED", "a", "b")
}

func TestBulkRetry_SomeWereCancelled_SaysSoAndOffersTheOthers(t *testing.T) {
	s := open(t, memory.New(), nil)
	s.manual("a", "b", "c")
	s.end("reject", "a")
	_, _, page := s.get("bulk?do=retry&function=pay")
	shows(t, page, "queued again: 1.", "!were cancelled")
	s.end("cancel", "b", "c")
	_, _, page = s.get("bulk?do=retry&function=pay")
	shows(t, page, "queued again: 3.", "Tasks among them that were cancelled: 2. Retry only the failed ones")
	if !strings.Contains(page, `href="/console/bulk?do=retry&amp;function=pay&amp;state=FAILED"`) {
		t.Errorf("the page lacks the link: %s", page)
	}
}

func TestLimits_AnotherOperatorHasSetOthers_TheirsStay(t *testing.T) {
	s := open(t, memory.New(), nil)
	mine, theirs := s.form("limits?name=f", "limits"), s.form("limits?name=f", "limits")
	theirs.send("max-running", "3")
	_, _, page := mine.send("rate", "5/s")
	shows(t, page, nothingDone+" The function f had changed")
	if !strings.Contains(page, `name="max-running" value="3"`) || strings.Contains(page, `value="5/s"`) {
		t.Errorf("the form is %s", page)
	}
}

func TestLimitGroups_EveryField_IsInOne(t *testing.T) {
	var grouped, all []string
	for _, g := range limitGroups {
		grouped = append(grouped, g.fields...)
	}
	for _, f := range limitform.Fields {
		all = append(all, f.Name)
	}
	slices.Sort(grouped)
	if slices.Sort(all); !slices.Equal(grouped, all) {
		t.Errorf("the groups have %v, want %v", grouped, all)
	}
}

// wantsAgain checks that a page shows a form again, with an error at one field, which has what was typed.
func wantsAgain(t *testing.T, code int, page, field, typed, problem string) {
	t.Helper()
	marked := regexp.MustCompile(`(?s)<\w+[^<>]* name="([^"]*)"[^<>]* aria-invalid="true".*?<p id="wrong"[^>]*>([^<]*)`)
	found := marked.FindStringSubmatch(page)
	if code != http.StatusBadRequest || found == nil || strings.Contains(page, `id="live"`) {
		t.Fatalf("status %d: %s", code, page)
	}
	if found[1] != field || !strings.Contains(found[0], typed) || !strings.Contains(found[2], problem) {
		t.Errorf("want %s with %q and %q, got %s", field, typed, problem, found[0])
	}
	shows(t, page, nothingDone)
}

func TestForms_WrongValue_AreShownAgainWithTheErrorAtItsField(t *testing.T) {
	s := open(t, memory.New(), nil)
	code, _, page := s.form("limits?name=f", "limits").send("max-running", "7", "rate", "fast", "burst", "9")
	wantsAgain(t, code, page, "rate", `value="fast"`, "such as 50/s")
	if !strings.Contains(page, `name="max-running" value="7"`) || !strings.Contains(page, `name="burst" value="9"`) {
		t.Errorf("the other fields are lost: %s", page)
	}
	code, _, page = s.form("limits?name=f", "limits").send("rate", "", "key-burst", "9", "max-wait", "1s")
	wantsAgain(t, code, page, "key-burst", `value="9"`, "give the rate too")

	json := map[string]string{"answer-format": "json"}
	s.enqueue("", &pb.EnqueueTask{TaskId: "a", Function: "f", Manual: true, Metadata: json},
		&pb.EnqueueTask{TaskId: "b", Function: "f", Manual: true, Metadata: json}, &pb.EnqueueTask{TaskId: "c", Function: "f"})
	code, _, page = s.form("approvals", "tasks/b/answer").send("do", "approve", "answer", "of course")
	wantsAgain(t, code, page, "answer", "format-b", "JSON")
	if n := strings.Count(page, "of course"); n != 1 {
		t.Errorf("%d questions have the answer", n)
	}

	code, _, page = s.form("tasks/c", "tasks/c/signal").send("name", strings.Repeat("é", 100), "payload", "kept")
	wantsAgain(t, code, page, "name", "éé", "128")
	shows(t, page, "kept")

	s.putSchedule("nightly")
	code, _, page = s.form("schedule?id=nightly", "schedule/backfill").send("from", "2020-01-01T00:00", "to", "2999-01-01T00:00")
	wantsAgain(t, code, page, "to", "2999", "future")
}

func TestSearch_WrongValue_ShowsTheFormAgain(t *testing.T) {
	s := open(t, memory.New(), nil)
	code, _, page := s.get("tasks?key=acme&metadata=north")
	wantsAgain(t, code, page, "metadata", `value="north"`, "give key=value")
	code, _, other := s.get("tasks?key=acme&function=two+words")
	shows(t, other, "two words", "!Correct the marked field")
	if code != http.StatusBadRequest || !strings.Contains(page, `value="acme"`) || !strings.Contains(other, `value="acme"`) {
		t.Errorf("status %d, or a form has lost its key: %s", code, other)
	}
}

func TestNewTask_CopyReachesAnotherBalancer_EnqueuesOne(t *testing.T) {
	s := open(t, memory.New(), nil)
	form := s.form("try", "try")
	_, first, _ := form.send("function", "f")
	s.console.receipts.forget()
	_, second, _ := form.send("function", "f")
	_, third, _ := s.form("try", "try").send("function", "f")
	if !strings.HasPrefix(first, "tasks/") || second != first || third == first {
		t.Errorf("the form and its copy lead to %s and %s, and another form to %s", first, second, third)
	}
}

func (s *site) putSchedule(id string) {
	s.t.Helper()
	schedule := &pb.Schedule{
		ScheduleId: id, Cron: []string{"0 0 * * *"}, Task: &pb.EnqueueTask{Function: "f"}, Overlap: pb.Overlap_OVERLAP_ALLOW,
	}
	if _, err := s.other().schedules.PutSchedule(s.t.Context(), &pb.PutScheduleRequest{Schedule: schedule}); err != nil {
		s.t.Fatal(err)
	}
}

func TestSchedule_AnotherOperatorHasPausedIt_NoFormActs(t *testing.T) {
	s := open(t, memory.New(), nil)
	s.putSchedule("nightly")
	buttons, backfill := s.form("schedule?id=nightly", "schedule/trigger"), s.form("schedule?id=nightly", "schedule/backfill")
	_, _, page := s.form("schedule?id=nightly", "schedule/trigger").by("schedule/pause").send()
	shows(t, page, "You have paused the schedule nightly.")
	for _, f := range []shownForm{buttons, buttons.by("schedule/pause"), backfill} {
		_, _, page = f.send("from", "2020-01-01T00:00", "to", "2020-01-02T00:00")
		shows(t, page, nothingDone+" The schedule nightly had changed", "Runs that wait: 0", "!nightly@")
	}
}

func TestTrigger_AnotherScheduleHasTheID_DoesNothing(t *testing.T) {
	s := open(t, memory.New(), nil)
	s.putSchedule("nightly")
	form, theirs := s.form("schedule?id=nightly", "schedule/trigger"), s.other().schedules
	if _, err := theirs.DeleteSchedule(t.Context(), &pb.DeleteScheduleRequest{ScheduleId: "nightly"}); err != nil {
		t.Fatal(err)
	}
	_, _, page := form.send()
	shows(t, page, nothingDone+" The schedule nightly was already gone.")
	another := &pb.Schedule{ScheduleId: "nightly", Cron: []string{"0 0 * * *"}, Task: &pb.EnqueueTask{Function: "purge"}}
	if _, err := theirs.PutSchedule(t.Context(), &pb.PutScheduleRequest{Schedule: another}); err != nil {
		t.Fatal(err)
	}
	_, _, page = form.send()
	shows(t, page, nothingDone, "purge", "!nightly@")
}

func TestTrigger_CopyReachesAnotherBalancer_AddsOneRun(t *testing.T) {
	s := open(t, memory.New(), nil)
	s.putSchedule("nightly")
	form := s.form("schedule?id=nightly", "schedule/trigger")
	form.send()
	s.console.receipts.forget()
	_, _, page := form.send()
	shows(t, page, "You have added a run to the schedule nightly.")
	resp, err := s.other().schedules.GetSchedule(t.Context(), &pb.GetScheduleRequest{ScheduleId: "nightly"})
	if runs := len(resp.GetSchedule().GetLastRuns()) + int(resp.GetSchedule().GetWaitingRuns()); err != nil || runs != 1 {
		t.Errorf("%d runs, %v", runs, err)
	}
}

func TestBackfill_Repeated_SaysWhyTicksDoNotRun(t *testing.T) {
	store := memory.New()
	for _, stamp := range []string{"01T00:00:00Z", "02T00:00:00Z", "03T00:00:00Z", "03T12:00:00.000Z", "09T00:00:00Z"} {
		storetest.Write(t, store, storetest.New(full("nightly@2020-01-"+stamp, task.Failed)))
	}
	s := open(t, store, nil)
	s.putSchedule("nightly")
	backfill := func(from, to string) string {
		_, _, page := s.form("schedule?id=nightly", "schedule/backfill").send("from", from, "to", to)
		return page
	}
	shows(t, backfill("2020-02-01T00:00", "2020-02-03T00:00"), "Ticks in the period: 3.", "!do not run again, because")
	shows(t, backfill("2020-01-02T00:00", "2020-01-05T00:00"), "Ticks in the period: 4.", "their tasks still exist: 2.")
}

func TestPause_Notice_NamesTheFunctionAndAppearsOnce(t *testing.T) {
	s := open(t, memory.New(), nil)
	s.enqueue("", &pb.EnqueueTask{Function: "sum"})
	mine, theirs := s.form("function?name=sum", "functions/pause"), s.form("function?name=sum", "functions/pause")
	_, at, page := theirs.send("to", "pause")
	shows(t, page, "You have paused the function sum.", "is paused")
	_, _, page = s.get(at)
	shows(t, page, "!You have paused", "is paused")
	_, _, page = mine.send("to", "pause")
	shows(t, page, nothingDone+" The function sum had changed")
	_, _, page = mine.send("to", "resume")
	shows(t, page, "You have resumed the function sum.", "!is paused")
	_, _, page = theirs.send("to", "resume")
	shows(t, page, nothingDone)
}

func TestForm_SessionHasEnded_LeadsToTheSignInAndBack(t *testing.T) {
	store := memory.New()
	storetest.Write(t, store, storetest.New(full("a", task.Failed)))
	s := open(t, store, map[string]string{"ops": "administer: true"})
	s.post("signin", "token", s.tokens["ops"])
	s.post("signout")
	for referer, want := range map[string]string{
		s.url + "tasks?key=a%20b": "/console/tasks?key=a%20b", "https://example.com/other": root, s.url + "../x": root, "": root,
	} {
		req, err := http.NewRequestWithContext(t.Context(), http.MethodPost, s.url+"tasks/a/retry", nil)
		if err != nil {
			t.Fatal(err)
		}
		req.Header.Set("Referer", referer)
		resp, err := s.browser.Do(req)
		code, _, page := s.read(resp, err)
		shows(t, page, "Nothing was done, because your session had ended.", "Paste the token")
		if code != http.StatusUnauthorized || !strings.Contains(page, `name="back" value="`+want+`"`) {
			t.Errorf("from %q: status %d: %s", referer, code, page)
		}
	}
}

// slowResumes is a balancer whose ResumeFunction takes a second, and fails if its caller has left by then.
type slowResumes struct {
	grpc.ClientConnInterface
	running, most, done *atomic.Int32
}

func (b slowResumes) Invoke(ctx context.Context, _ string, _, reply any, _ ...grpc.CallOption) error {
	if r, ok := reply.(*pb.ResumeFunctionResponse); ok {
		b.most.Store(max(b.most.Load(), b.running.Add(1)))
		defer b.running.Add(-1)
		time.Sleep(time.Second)
		r.WasPaused = true
		b.done.Add(1)
	}
	return ctx.Err()
}

func TestForm_CopyArrivesDuringTheFirst_WaitsForItsOutcome(t *testing.T) {
	for name, c := range map[string]struct {
		secondTicket string
		changes      int32
	}{"double click": {"1", 1}, "second operator": {"2", 2}} {
		t.Run(name, func(t *testing.T) {
			synctest.Test(t, func(t *testing.T) {
				b := slowResumes{running: new(atomic.Int32), most: new(atomic.Int32), done: new(atomic.Int32)}
				console := New(Options{Connect: func(*http.Request, string) grpc.ClientConnInterface { return b }})
				send := func(ctx context.Context, ticket string) int {
					body := strings.NewReader("function=f&to=resume&ticket=" + ticket)
					form := httptest.NewRequestWithContext(ctx, http.MethodPost, "/console/functions/pause", body)
					form.Header.Set("Content-Type", "application/x-www-form-urlencoded")
					w := httptest.NewRecorder()
					console.ServeHTTP(w, form)
					return w.Code
				}
				first, leave := context.WithCancel(t.Context())
				var group sync.WaitGroup
				group.Go(func() { send(first, "1") })
				synctest.Wait()
				leave()
				code := send(t.Context(), c.secondTicket)
				group.Wait()
				if code != http.StatusSeeOther || b.done.Load() != c.changes || b.most.Load() != 1 {
					t.Errorf("status %d after %d changes, %d at a time", code, b.done.Load(), b.most.Load())
				}
			})
		})
	}
}

func TestReceipts_ManyForms_KeepsTheRecentOnesInBoundedMemory(t *testing.T) {
	var rs receipts
	id := func(i int) formID {
		return formID([]byte(strings.Repeat(" ", 32) + strconv.Itoa(i))[len(strconv.Itoa(i)):])
	}
	const n = 5*keptReceipts + 1
	for i := range n {
		rs.add(id(i), outcome{})
	}
	_, hasRecent := rs.find(id(n - keptReceipts))
	if kept := len(rs.newer) + len(rs.older); !hasRecent || kept > 2*keptReceipts {
		t.Errorf("%d receipts, with the recent ones: %v", kept, hasRecent)
	}
}
