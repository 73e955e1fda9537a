package journal

import (
	"bytes"
	"reflect"
	"slices"
	"testing"
	"time"

	"reparto/worker/internal/standin"
)

func TestLoad_EachItem_ComesBack(t *testing.T) {
	f := &Failure{
		Error: []byte(`{"m":"e"}`), Panicked: true, Cancel: TimedOut, Took: time.Minute, Then: 3, Acted: true,
		Mode: RunAgain, Age: Behind, Rehearsed: true, Note: Note{Name: `a "<name>"`, Outlived: true},
		WaitTimeout: true, Next: &NextTry{Pause: time.Hour, Sleep: 2}, marks: 3, stored: true,
	}
	items := []item{
		{op: opCalled, call: 1, inside: []ID{7, 8}, marks: 2}, {op: opReceived, call: 1}, {op: opVoided, call: 1},
		{op: opFailed, call: 1, failure: f}, {op: opFailed, call: 2, failure: f}, {op: opForgotten, call: 2},
	}
	j := Load([][]byte{record{0, items}.encode()})
	if !reflect.DeepEqual(j.failures, map[ID]*Failure{1: f}) || !reflect.DeepEqual(j.events, []item{items[0], {call: 1}}) {
		t.Errorf("got %+v and %+v", j.failures, j.events)
	}
}

func TestTake_RecordWasNotConfirmed_TheNextRepeatsItOnce(t *testing.T) {
	j := Load(nil)
	j.SetParallel()
	var records [][]byte
	for call := range ID(4) {
		j.addEvent(item{op: opCalled, call: call})
		record, mark := j.Take()
		if call%2 == 0 {
			j.Confirm(mark)
		}
		records = append(records, record)
	}
	for name, stored := range map[string][][]byte{"stored": records, "lost": slices.Delete(slices.Clone(records), 1, 2)} {
		if got := Load(stored).events; !reflect.DeepEqual(got, j.events) {
			t.Errorf("%s: got %v", name, got)
		}
	}
}

func TestLoad_RecordIsCutOff_IsIgnoredAndReplaced(t *testing.T) {
	good := record{0, []item{{op: opFailed, call: 1, failure: &Failure{Error: []byte("error")}}}}.encode()
	for size := range len(good) {
		if size == len(header)+1 { // a record without items
			continue
		}
		j := Load([][]byte{good, good[:size]})
		if last, replaces := j.Last(false); !j.Unreadable() || j.Failure(1) != nil || last != nil || !replaces {
			t.Errorf("with %d bytes: got %+v", size, j)
		}
	}
}

func TestLast_AfterManyRetries_KeepsOnlyWhatRemains(t *testing.T) {
	var records [][]byte
	for range 100 {
		j := Load(records)
		j.Fail(1, 1, &Failure{Error: make([]byte, 100)})
		j.Fail(2, 2, &Failure{Error: make([]byte, 100)})
		record, mark := j.Take()
		j.Confirm(mark)
		j.Forget(2)
		last, replaces := j.Last(false)
		if records = append(records, record, last); replaces {
			records = [][]byte{last}
		}
	}
	if j := Load(records); j.bytes > 200 || j.Failure(1) == nil || j.Failure(2) != nil {
		t.Errorf("got %d bytes with %v", j.bytes, j.failures)
	}
}

func TestLoad_FailureWithWaitsAndATrail_IsRead(t *testing.T) {
	b := appendID(append([]byte(header), 0, byte(opFailed)), 1)
	b = appendID(append(b, flagActed|flagPostponed|flagTrail, 0, 0, 0, 0, 0), 2)
	b = appendSized(appendSized(b, []byte(`{"m":"e"}`)), []byte("waits"))
	b = append(appendID(appendID(append(b, 1), 2), 0), 0)
	want := &Failure{Error: []byte(`{"m":"e"}`), Acted: true, Then: 2, stored: true}
	if got := Load([][]byte{b}).Failure(1); !reflect.DeepEqual(got, want) {
		t.Errorf("got %+v", got)
	}
}

func TestRepeat_FailuresWithoutNames_AreFoundWithTheirTries(t *testing.T) {
	j, charge, mail := Load(nil), ID(0).Inner(StepKind, "charge"), ID(0).Inner(StepKind, "mail")
	for _, call := range []ID{charge, charge.Try(1), mail} {
		j.Fail(call, call, &Failure{})
	}
	j.Repeat(false, []string{"charge"}, nil)
	if len(j.failures) != 1 || j.Failure(mail) == nil {
		t.Errorf("got %v", j.failures)
	}
}

func TestSplitNote_OlderWorkerHasRewrittenIt_KeepsTheTests(t *testing.T) {
	for _, tests := range []standin.Tests{{}, {Hits: []uint32{}}, {Hits: []uint32{1}, Misses: []uint32{2, 3}}} {
		const savedError = `{"m":"e"}`
		joined := Note{Name: "card", Tests: tests}.join([]byte(savedError))
		// An older worker knows only the name, and takes the rest for the error.
		rest, isRead := bytes.CutPrefix(joined, Note{Name: "card"}.opening())
		rewritten := Note{Name: "card", Outlived: true}.join(append([]byte("{"), rest...))
		note, got := splitNote(rewritten)
		if !isRead || !note.Outlived || !note.Tests.Equal(tests) || string(got) != savedError {
			t.Errorf("%s has the note %+v and the error %s", rewritten, note, got)
		}
	}
}
