package balance

import (
	"errors"
	"fmt"
	"strings"
	"testing"

	"reparto/internal/core/task"
)

func TestRegistration_LimitValues(t *testing.T) {
	names := func(n int) []string {
		all := make([]string, n)
		for i := range all {
			all[i] = fmt.Sprint("f", i)
		}
		return all
	}
	with := func(change func(*Registration)) Registration {
		r := Registration{WorkerID: "w", Functions: []string{"f"}, Slots: 2}
		change(&r)
		return r
	}
	for name, c := range map[string]struct {
		r     Registration
		field string // "" if the registration is valid
	}{
		"good":               {with(func(r *Registration) {}), ""},
		"no worker id":       {with(func(r *Registration) { r.WorkerID = "" }), "worker_id"},
		"a bad worker id":    {with(func(r *Registration) { r.WorkerID = "w/1" }), "worker_id"},
		"no function":        {with(func(r *Registration) { r.Functions = nil }), "functions"},
		"256 functions":      {with(func(r *Registration) { r.Functions = names(256) }), ""},
		"257 functions":      {with(func(r *Registration) { r.Functions = names(257) }), "functions"},
		"a bad function":     {with(func(r *Registration) { r.Functions = []string{"f", "a b"} }), "functions"},
		"a function twice":   {with(func(r *Registration) { r.Functions = []string{"f", "g", "f"} }), "functions"},
		"no slot":            {with(func(r *Registration) { r.Slots = 0 }), "slots"},
		"slots below none":   {with(func(r *Registration) { r.Slots = -1 }), "slots"},
		"65536 slots":        {with(func(r *Registration) { r.Slots = 65536 }), ""},
		"65537 slots":        {with(func(r *Registration) { r.Slots = 65537 }), "slots"},
		"as many as slots":   {with(func(r *Registration) { r.Running = []Claim{{TaskID: "1"}, {TaskID: "2"}} }), ""},
		"more than slots":    {with(func(r *Registration) { r.Running = []Claim{{TaskID: "1"}, {TaskID: "2"}, {TaskID: "3"}} }), "running"},
		"a claim of no task": {with(func(r *Registration) { r.Running = []Claim{{TaskID: "", Token: 1}} }), "running"},
		"a claim too long":   {with(func(r *Registration) { r.Running = []Claim{{TaskID: strings.Repeat("x", 129)}} }), "running"},
		"the longest build":  {with(func(r *Registration) { r.Build = strings.Repeat("x", 1024) }), ""},
		"a longer build":     {with(func(r *Registration) { r.Build = strings.Repeat("x", 1025) }), "build"},
		"a build not UTF-8":  {with(func(r *Registration) { r.Build = "\xff" }), "build"},
		"a label not UTF-8":  {with(func(r *Registration) { r.Labels = map[string]string{"k": "\xff"} }), "labels"},
		"labels, as allowed": {with(func(r *Registration) { r.Labels = map[string]string{"zone": "a"} }), ""},
	} {
		err := c.r.Check()
		if c.field == "" {
			if err != nil {
				t.Errorf("%s: %v", name, err)
			}
			continue
		}
		if bad, ok := errors.AsType[*task.InvalidError](err); !ok || bad.Field != c.field {
			t.Errorf("%s: got %v, want the field %s named", name, err, c.field)
		}
	}
}

// A function is known only while a session offers it or a task waits for it.
func TestFunction_WithoutSessionsAndTasks_IsDropped(t *testing.T) {
	s := New(Options{})
	known := func(want int, when string) {
		t.Helper()
		if got := len(s.functions); got != want {
			t.Errorf("%s: %d functions are known, want %d", when, got, want)
		}
	}
	ref, _, _ := s.Submit(start, newTask("1", 0))
	known(1, "one waits")
	ses := s.Join(start, Registration{WorkerID: "w", Functions: []string{"f", "g"}, Slots: 1})
	known(2, "two are offered")
	s.Leave(start, disconnected(start, ses))
	known(1, "the worker has left")
	s.Cancel(start, ref, task.CancelClientGone)
	known(0, "no task waits")
	ses = s.Join(start, Registration{WorkerID: "w", Functions: []string{"f"}, Slots: 1})
	s.Join(start, Registration{WorkerID: "w", Functions: []string{"g"}, Slots: 1})
	known(1, "the worker came again with another function")
	s.Leave(start, disconnected(start, ses)) // this session has been replaced
	known(1, "a session left that had left")
}

// Only assignments that the worker still has show progress.
func TestProgress_HeldAssignment_IsListed(t *testing.T) {
	s := New(Options{})
	ses := s.Join(start, Registration{WorkerID: "w", Functions: []string{"f"}, Slots: 1})
	submitError(s, newTask("t", 0))
	token := s.Take()[0].Token
	s.Progress(ses, token, Progress{Percent: 40, Message: "half-way, nearly"})
	info := s.Sessions(start, "", "", 1, 1)[0]
	if len(info.Running) != 1 || info.Running[0].Progress != (Progress{Percent: 40, Message: "half-way, nearly"}) {
		t.Errorf("%+v", info.Running)
	}
	s.Result(start, ses, &Result{TaskID: "t", Attempt: 1, Token: token})
	submitError(s, newTask("t2", 0))
	if info = s.Sessions(start, "", "", 1, 1)[0]; info.Running[0].Progress != (Progress{}) {
		t.Errorf("the next task in the slot begins at %+v", info.Running[0].Progress)
	}
}

func TestLeave_PeerClaimedATaskOfAnotherFunction_AssignsIt(t *testing.T) {
	r := newRig(t, Options{}, task.FunctionLimits{})
	r.s.Join(r.now, Registration{WorkerID: "peer-f", Node: "b", Functions: []string{"f"}, Slots: 1})
	r.submit("a", 1)
	other := r.s.Join(r.now, Registration{WorkerID: "peer-g", Node: "b", Functions: []string{"g"}, Running: []Claim{r.running[0].Claim}})
	r.join("w", 1)
	r.s.Leave(r.now, disconnected(r.now, other))
	r.settle()
	r.wantStarted("a a")
}
