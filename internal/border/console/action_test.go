package console

import (
	"io/fs"
	"net/http"
	"regexp"
	"slices"
	"strings"
	"testing"
	"time"

	"google.golang.org/protobuf/types/known/durationpb"

	pb "reparto/gen/reparto/v1"
	"reparto/internal/api/limitform"
	"reparto/internal/core/task"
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
