package measure

import (
	"fmt"
	"slices"
	"strings"
	"testing"
	"time"
	"unicode/utf8"
)

var noon = time.Date(2024, 5, 1, 12, 0, 0, 0, time.UTC)

func roomyErrors(t *testing.T, perSubject int) *Errors {
	t.Helper()
	table := NewErrors(perSubject)
	table.SetMaxBytes(1 << 20)
	t.Cleanup(func() {
		if err := table.Check(); err != nil {
			t.Error(err)
		}
	})
	return table
}

func listed(table *Errors, now time.Time, of Subject) (all []string) {
	for _, g := range table.Of(now, of) {
		all = append(all, fmt.Sprint(g.Count, " ", g.Latest.Reason, g.Latest.Type, " ", g.Latest.Message))
	}
	return all
}

func TestErrors_ManyKinds_TheLatestGroupsStay(t *testing.T) {
	table, f := roomyErrors(t, 3), Subject{Function: "f"}
	for i, e := range []Error{
		{Reason: "A", Message: "first"}, {Reason: "B"}, {Reason: "A", Type: "x"}, {Reason: "A", Message: "latest"},
		{Reason: "A", Outcome: CallRetried},
	} {
		table.Add(noon.Add(time.Duration(i)*time.Second), f, e)
	}
	table.Add(noon.Add(5*time.Second), Subject{Function: "g"}, Error{Reason: "C"})
	if got, want := listed(table, noon, f), []string{"1 A ", "2 A latest", "1 Ax "}; !slices.Equal(got, want) {
		t.Errorf("got %q, want %q", got, want)
	}
	if g := table.Of(noon, f)[1]; !g.First.Equal(noon) || g.Last.Sub(g.First) != 3*time.Second {
		t.Errorf("the group lasts from %v to %v", g.First, g.Last)
	}
}

func TestErrors_AnHourWithoutAny_TheGroupBeginsAgain(t *testing.T) {
	table, f := roomyErrors(t, 3), Subject{Function: "f"}
	table.Add(noon, f, Error{Reason: "A"})
	one, later := table.Bytes(), noon.Add(ErrorsLast)
	if before, after := listed(table, later.Add(-1), f), listed(table, later, f); len(before) != 1 || after != nil {
		t.Errorf("got %q, and then %q", before, after)
	}
	table.Add(later, f, Error{Reason: "A"})
	if got := listed(table, later, f); !slices.Equal(got, []string{"1 A "}) || table.Bytes() != one {
		t.Errorf("got %q in %d bytes", got, table.Bytes())
	}
}

func TestErrors_LessRoom_TheOldestGroupsGo(t *testing.T) {
	table := roomyErrors(t, 1)
	for _, name := range []string{"a", "b", "c", "a"} {
		table.Add(noon, Subject{Function: name}, Error{Reason: name})
	}
	table.SetMaxBytes(table.Bytes() - 1)
	table.Forget(Subject{Function: "c"})
	for name, want := range map[string]int{"a": 1, "b": 0, "c": 0} {
		if got := table.Of(noon, Subject{Function: name}); len(got) != want {
			t.Errorf("%s has %+v", name, got)
		}
	}
}

func TestErrors_LongText_IsCutBetweenCharacters(t *testing.T) {
	table, f, long := roomyErrors(t, 1), Subject{Function: "f"}, "x"+strings.Repeat("€", 1000)
	table.Add(noon, f, Error{Reason: long, Type: long, Message: long})
	table.Add(noon, f, Error{Reason: long, Type: long, Message: "y" + long})
	g := table.Of(noon, f)[0]
	for _, text := range []string{g.Latest.Reason, g.Latest.Type, g.Latest.Message} {
		if len(text) > maxErrorText || len(text) < maxErrorText-2 || !utf8.ValidString(text) || g.Count != 2 {
			t.Errorf("got %d times %q", g.Count, text)
		}
	}
}

func TestErrors_Repeat_KeepsTheMessageWithinOneSecond(t *testing.T) {
	table, f, full := roomyErrors(t, 1), Subject{Function: "f"}, Error{Reason: "FULL"}
	unknown := table.Repeat(noon, f, full)
	table.Add(noon, f, Error{Reason: "FULL", Message: "text"})
	soon, late := table.Repeat(noon.Add(time.Millisecond), f, full), table.Repeat(noon.Add(time.Second), f, full)
	if got := listed(table, noon, f); unknown || !soon || late || !slices.Equal(got, []string{"2 FULL text"}) {
		t.Errorf("got %v, %v, %v and %q", unknown, soon, late, got)
	}
}
