package endlog

import (
	"bytes"
	"encoding/json"
	"fmt"
	"log/slog"
	"strings"
	"sync"
	"testing"
	"testing/synctest"
	"time"

	pb "reparto/gen/reparto/v1"
	"reparto/internal/core/task"
)

type entry struct {
	Time                 time.Time
	Function, Reason, Do string
	TaskID               string `json:"task_id"`
	Count                int
}

// logged starts a Log and calls `note`, in which the test reports ended tasks to the Log. It returns the entries that
// the Log writes at slog's default level.
func logged(t *testing.T, note func(*Log)) (all []entry) {
	t.Helper()
	var out bytes.Buffer
	synctest.Test(t, func(*testing.T) {
		l, stop := New(slog.New(slog.NewJSONHandler(&out, nil))), make(chan struct{})
		var running sync.WaitGroup
		running.Go(func() { l.Run(stop) })
		note(l)
		close(stop)
		running.Wait()
		l.Flush()
	})
	for text := range strings.Lines(out.String()) {
		var e entry
		if err := json.Unmarshal([]byte(text), &e); err != nil || strings.Contains(text, "secret") {
			t.Fatalf("got the line %s, %v", text, err)
		}
		all = append(all, e)
	}
	return all
}

func outcome(state task.State, why string) *task.Outcome {
	return &task.Outcome{State: state, Failure: &task.Failure{Reason: why, Message: "secret"}}
}

func TestLog_EachReasonOfTheContract_IsLoggedUnlessItWasAskedFor(t *testing.T) {
	askedFor := map[string]bool{
		"CANCELLED TASK_CANCELLED": true, "CANCELLED SUPERSEDED": true, "CANCELLED PARENT_SUCCEEDED": true,
	}
	for why := range pb.Reason_value {
		if why == pb.Reason_REASON_UNSPECIFIED.String() {
			continue
		}
		for _, state := range []task.State{task.Failed, task.Cancelled, task.Expired} {
			got := logged(t, func(l *Log) { l.Note(Task{Function: "mail", ID: "m-7"}, outcome(state, why)) })
			if askedFor[fmt.Sprint(state, " ", why)] || why == "REJECTED" {
				if len(got) > 0 {
					t.Errorf("%v %s: got %+v", state, why, got)
				}
				continue
			}
			if len(got) != 1 {
				t.Fatalf("%v %s: got %+v", state, why, got)
			}
			want := entry{Time: got[0].Time, Function: "mail", TaskID: "m-7", Reason: why, Count: 1, Do: got[0].Do}
			if got[0] != want || !strings.Contains(want.Do, "explain") {
				t.Errorf("%v %s: got %+v", state, why, got)
			}
		}
	}
}

func TestLog_HandlersOwnReason_IsLoggedOnlyIfItWantedARetry(t *testing.T) {
	got := logged(t, func(l *Log) {
		l.Note(Task{Function: "pay", ID: "final"}, outcome(task.Failed, "DECLINED"))
		exhausted := outcome(task.Failed, "BANK_DOWN")
		exhausted.Failure.Retry = true
		l.Note(Task{Function: "pay", ID: "exhausted"}, exhausted)
		l.Note(Task{Function: "pay", ID: "cancelled"}, &task.Outcome{State: task.Cancelled})
		l.Note(Task{Function: "pay", ID: "paid"}, &task.Outcome{State: task.Succeeded})
	})
	if len(got) != 1 || got[0].TaskID != "exhausted" {
		t.Errorf("got %+v", got)
	}
}

func TestLog_ManyEnds_GiveAFewLinesAMinuteThatCountAll(t *testing.T) {
	const seconds, inSecond = 300, 400
	for functions, mostInMinute := range map[int]int{1: 1, 10 * maxKinds: linesInPeriod} {
		got := logged(t, func(l *Log) {
			for i := range seconds * inSecond {
				l.Note(Task{Function: fmt.Sprint("f", i%functions), ID: "id"}, &task.Outcome{State: task.Expired})
				if i%inSecond == 0 {
					time.Sleep(time.Second)
				}
			}
			if functions > 1 {
				time.Sleep(time.Hour)
			}
			time.Sleep(period + time.Second)
		})
		sum, inMinute := 0, map[time.Duration]int{}
		for _, e := range got {
			sum += e.Count
			inMinute[e.Time.Sub(got[0].Time).Truncate(time.Minute)]++
		}
		for minute, lines := range inMinute {
			if minute > 0 && lines > mostInMinute || lines > burst {
				t.Errorf("%d functions: got %d lines after %v", functions, lines, minute)
			}
		}
		if sum != seconds*inSecond || len(inMinute) < 5 {
			t.Errorf("%d functions: the lines of %d minutes count %d tasks", functions, len(inMinute), sum)
		}
	}
}

func TestNote_DependencyHasEnded_AdvisesARetryUnlessThatWasIntended(t *testing.T) {
	for cause, intended := range map[task.Cause]bool{
		{State: task.Cancelled, Reason: "TASK_CANCELLED"}:   true,
		{State: task.Cancelled, Reason: "SUPERSEDED"}:       true,
		{State: task.Cancelled, Reason: "PARENT_SUCCEEDED"}: true,
		{State: task.Cancelled, Reason: "PARENT_FINISHED"}:  true,
		{State: task.Failed, Reason: "REJECTED"}:            true,
		{State: task.Failed, Reason: "TASK_CANCELLED"}:      false,
		{State: task.Expired, Reason: "TASK_EXPIRED"}:       false,
	} {
		dependent := Task{Function: "f", ID: "t", After: &task.After{Cause: &cause}}
		got := logged(t, func(l *Log) { l.Note(dependent, outcome(task.Cancelled, "DEPENDENCY_FAILED")) })
		if len(got) != 1 || strings.Contains(got[0].Do, "retry") == intended {
			t.Errorf("after %+v: got %+v", cause, got)
		}
	}
}
