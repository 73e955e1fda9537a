package output

import (
	"reflect"
	"strings"
	"testing"

	"reparto/internal/core/task"
)

func TestNote_StoredForm_StaysReadable(t *testing.T) {
	items := []Item{
		{Position: Position{2, 300}, Kind: Data, Body: []byte("a")},
		{Position: Position{2, 301}, Kind: Log, Body: []byte{}},
		{Position: Position{2, 305}, Kind: Mark, Body: []byte{}},
	}
	const name, body = "o000000020000000000000131m", "\x01\x02" + "\x01\xac\x02\x01a" + "\x02\x01\x00" + "\x00\x04\x00"
	if gotName, got := nameOf(items).String(), string(encode(items)); gotName != name || got != body {
		t.Errorf("the note is %s %q; want %s %q", gotName, got, name, body)
	}
	if got, err := decode(nil, []byte(body)); err != nil || !reflect.DeepEqual(got, items) {
		t.Errorf("decoded %v, %v", got, err)
	}
	for _, damaged := range []string{"", "\x02\x01", body[:len(body)-1], "\x01\x01\x01\x01\x7f"} {
		if got, err := decode(nil, []byte(damaged)); err == nil {
			t.Errorf("%q is decoded as %v", damaged, got)
		}
	}
}

// Releases up to 0.4.0 take the list of steps for a Mark, and the low byte of each head for its Kind.
func TestNote_WithSteps_KeepsTheFormOfEarlierReleases(t *testing.T) {
	items := []Item{
		{Position: Position{2, 7}, Kind: Data, Step: "ab", Begins: true, Body: []byte("x")},
		{Position: Position{2, 8}, Kind: Data, Body: []byte("y")},
		{Position: Position{2, 9}, Kind: Data, Step: "c", Body: []byte("z")},
		{Position: Position{2, 10}, Kind: Data, Step: "ab", Body: []byte{}},
	}
	const list = "\x00\x00\x05\x02ab\x01c"
	const body = "\x01\x02" + list + "\x81\x06\x07\x01x" + "\x01\x01\x01y" + "\x81\x08\x01\x01z" + "\x81\x04\x01\x00"
	if got := string(encode(items)); got != body {
		t.Errorf("the note is %q; want %q", got, body)
	}
	if got, err := decode(nil, []byte(body)); err != nil || !reflect.DeepEqual(got, items) {
		t.Errorf("decoded %v, %v", got, err)
	}
	for _, damaged := range []string{"", "\x00\x00\x05\x02ab\x02c"} {
		if got, err := decode(nil, []byte(strings.Replace(body, list, damaged, 1))); err == nil {
			t.Errorf("a note with the list %q is decoded as %v", damaged, got)
		}
	}
}

func TestParsePosition_OtherText_IsRefused(t *testing.T) {
	for _, text := range []string{"1", "1:", ":1", "0:1", "-1:1", "1:-1", "+1:1", "1:1:1", "2147483648:1", "1:18446744073709551616", " 1:1"} {
		if p, err := ParsePosition(text); err == nil {
			t.Errorf("%q is read as %v", text, p)
		}
	}
}

type idleHolder struct{ Holder }

func (idleHolder) WriteSoon() {}

func TestTake_MoreThanTheLimit_LeavesTheRestExceptForChangedTasks(t *testing.T) {
	s := New(idleHolder{}, nil, Options{})
	for _, id := range []string{"a", "b", "c", "d"} {
		s.Append(Source{TaskID: id, Attempt: 1, First: true}, []Item{{Position: Position{Number: 1}, Kind: Data, Body: make([]byte, dueBytes)}})
	}
	changes := []task.Change{{Record: &task.Record{Task: task.Task{ID: "d", HasOutput: true}, State: task.Running}}}
	for _, want := range []string{"a d", "b", "c"} {
		w := s.Take(changes, dueBytes)
		var ids []string
		for _, c := range w.Changes() {
			ids = append(ids, c.NotesOf)
		}
		if got := strings.Join(ids, " "); got != want {
			t.Errorf("the write has the output of %s; want %s", got, want)
		}
		w.Written(nil)
		changes = nil
	}
}
