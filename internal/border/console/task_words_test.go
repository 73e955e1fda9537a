package console

import (
	"net/http"
	"regexp"
	"strings"
	"testing"

	"reparto/internal/core/task"
	"reparto/internal/store/memory"
	"reparto/internal/store/storetest"
)

func TestPages_TaskOfAnotherOwner_ReadsLikeOneThatDoesNotExist(t *testing.T) {
	store := memory.New()
	theirs, mine := plain("theirs", task.Succeeded, "", nil), plain("mine", task.Succeeded, "", nil)
	theirs.Owner, mine.Owner = "bank", "shop"
	mine.Durable.After = &task.After{IDs: []string{"theirs", "absent"}}
	storetest.Write(t, store, storetest.New(theirs), storetest.New(mine))
	s := open(t, store, map[string]string{"shop": "submit: ['*']", "ops": "observe: true"})
	s.post("signin", "token", s.tokens["shop"])
	for _, path := range []string{"tasks/%", "try?task=%", "find?q=%", "tasks?id=%"} {
		code, _, hidden := s.get(strings.Replace(path, "%", "theirs", 1))
		other, _, absent := s.get(strings.Replace(path, "%", "absent", 1))
		if code != other || strings.ReplaceAll(visible(hidden), "theirs", "absent") != visible(absent) {
			t.Errorf("%s tells them apart: %s", path, visible(hidden))
		}
		if !regexp.MustCompile(`visible to you|that you may see`).MatchString(hidden) {
			t.Errorf("%s does not mention rights: %s", path, visible(hidden))
		}
	}
	_, _, page := s.get("tasks/mine")
	shows(t, page, "not visible to you", "!not found")

	s.post("signin", "token", s.tokens["ops"])
	code, _, page := s.get("tasks/absent")
	if shows(t, page, "No task has this id."); code != http.StatusNotFound {
		t.Errorf("status %d", code)
	}
	_, _, page = s.get("tasks/mine")
	shows(t, page, "not found", "!not visible")
}

func TestHiddenWords_EachKey_ReplacesAWord(t *testing.T) {
	for key := range hiddenWords {
		if _, ok := words[key]; !ok {
			t.Errorf("no word has the key %s", key)
		}
	}
}

// withAttempt returns a task whose only attempt has ended with a failure.
func withAttempt(state task.State, f *task.Failure) *task.Record {
	r := plain("t", state, "", nil)
	only := task.Attempt{Number: 1, Token: 1, WorkerID: "w", Started: r.Enqueued, Ended: r.Finished, Failure: f}
	r.Attempts = []task.Attempt{only}
	if f.Reason != task.ReasonCancelled || state == task.Failed {
		r.Outcome.Failure = f
	}
	return r
}

func TestTask_CancelledWhileItRan_HasNoFailedAttempt(t *testing.T) {
	for _, c := range []struct {
		state     task.State
		why, want string
	}{
		{task.Cancelled, task.ReasonCancelled, "0 failed, 0 lost. Cancelled: 1."},
		{task.Cancelled, task.CancelSuperseded, "0 failed, 0 lost. Cancelled: 1."},
		{task.Cancelled, task.CancelParentFinished, "0 failed, 0 lost. Cancelled: 1."},
		{task.Failed, task.ReasonCancelled, "1 failed, 0 lost."},
	} {
		store := memory.New()
		storetest.Write(t, store, storetest.New(withAttempt(c.state, &task.Failure{Reason: c.why})))
		_, _, page := open(t, store, nil).get("tasks/t")
		if shows(t, page, c.want); strings.Contains(page, "<title>failed attempt") != (c.state == task.Failed) {
			t.Errorf("%v by %s has the wrong timeline: %s", c.state, c.why, page)
		}
	}
}

func TestPages_MessageBeginsWithItsClass_ShowTheClassOnce(t *testing.T) {
	store := memory.New()
	f := &task.Failure{Reason: "HANDLER_ERROR", ErrorType: "KeyError", Message: "KeyError: no price"}
	storetest.Write(t, store, storetest.New(withAttempt(task.Failed, f)))
	s := open(t, store, nil)
	for _, path := range []string{"", "tasks", "tasks/t", "failures", "find?q=price"} {
		_, _, page := s.get(path)
		shows(t, page, "KeyError", "no price", "!KeyError: no price")
	}
}

func TestWithoutType_EachFormOfAMessage_LosesOnlyTheClass(t *testing.T) {
	for message, want := range map[string]string{
		"KeyError": "", "no price: KeyError: 'eur'": "no price: 'eur'", "a KeyError: b": "a KeyError: b",
		"KeyError: KeyError": "KeyError",
	} {
		if got := withoutType(message, "KeyError"); got != want {
			t.Errorf("%q becomes %q, want %q", message, got, want)
		}
	}
}
