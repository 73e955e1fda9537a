package task

import (
	"crypto/sha256"
	"fmt"
	"maps"
	"slices"
	"testing"
	"time"
)

func TestFailureLog_TenTimesItsSize_KeepsTheNewestEvents(t *testing.T) {
	run := Run{Journal: RunJournal{Records: 1, Bytes: 9}, Failures: FailureLog{Covered: 9}}
	stored := map[string]Note{}
	const failures = 10*MaxFailureEvents + 7
	for i := range failures {
		if complete := run.ListsAllFailures(); complete != (i <= MaxFailureEvents) {
			t.Fatalf("after %d failures, ListsAllFailures is %v", i, complete)
		}
		n := run.Failures.AddFailure(FailedStep{StepFailure: StepFailure{Name: fmt.Sprint(i)}})
		stored[n.Name] = n
	}
	repeat := run.Failures.AddRepeats([]string{"19999"})[0]
	stored[repeat.Name] = repeat
	saves, err := ParseSaves(slices.Collect(maps.Values(stored)))
	failed := saves.FailedSteps(nil)
	if err != nil || len(stored) != MaxFailureEvents || len(failed) != MaxFailureEvents-1 {
		t.Fatalf("%d notes have %d failures: %v", len(stored), len(failed), err)
	}
	for i, f := range failed {
		if f.Name != fmt.Sprint(failures-len(failed)+i) || f.Kept == (f.Name == "19999") {
			t.Fatalf("failure %d is %+v", i, f)
		}
	}
}

func TestFailureLog_DamagedEvent_IsLeftOut(t *testing.T) {
	n := new(FailureLog).AddFailure(FailedStep{StepFailure: StepFailure{Name: "charge", ErrorType: "Declined"}})
	for size := range n.Body {
		saves, err := ParseSaves([]Note{{n.Name, n.Body[:size]}})
		if failed := saves.FailedSteps(nil); err != nil || len(failed) > 0 {
			t.Errorf("%d bytes give %v, %v", size, failed, err)
		}
	}
}

func TestRepeat_OlderBalancerChangesTheJournal_Ends(t *testing.T) {
	w := Rewind{Run: Run{Journal: RunJournal{Records: 1, Attempt: 1}}}
	if err := w.AddRepeat(Repeat{All: true}); err != nil || !w.Run.PendingRepeat().All {
		t.Fatalf("got %+v, %v", w.Run, err)
	}
	w.Run.Journal.Attempt++
	if got := w.Run.PendingRepeat(); !got.IsZero() {
		t.Errorf("%+v applies to later failures", got)
	}
}

func TestKeySeed_NeverChanges(t *testing.T) {
	for text, run := range map[string]Run{
		"\x00\x00\x00\x00\x00\x00\x00\x07\x00\x00\x00\x02t": {Rewinds: 2},
		"\x00\x00\x00\x00\x00\x00\x00\x00\x00\x00\x00\x00t": {Parent: Parent{ID: "p"}},
	} {
		task, want := Task{ID: "t", Durable: &Durable{Run: &run}}, sha256.Sum256([]byte(text))
		if got := task.KeySeed(time.Unix(0, 7)); got != KeySeed(want[:]) {
			t.Errorf("%+v gives %x, want %x", run, got, want)
		}
	}
}
