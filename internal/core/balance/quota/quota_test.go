package quota

import "testing"

func TestLimitsOf_NameThenPrefixThenDefault(t *testing.T) {
	var table Table
	table.SetLimits(Limits{Tasks: 1}, map[string]Limits{"app/": {Tasks: 2}, "app/ann": {Tasks: 3}})
	for owner, want := range map[string]int{"bob": 1, "app": 1, "app/bob": 2, "app/ann": 3} {
		if got := table.LimitsOf(owner).Tasks; got != want {
			t.Errorf("%s may have %d tasks, want %d", owner, got, want)
		}
	}
}

func TestAdd_LastTaskIsRemoved_ForgetsTheOwner(t *testing.T) {
	var table, empty Table
	table.Add("", 1, 10)
	table.Add("ann", 2, 10)
	table.Add("ann", 0, 5)
	if got := table.UsageOf("ann"); got != (Usage{2, 15}) || table.Owners() != 1 || table.Check(&empty) == nil {
		t.Errorf("%d owners, and ann has %+v", table.Owners(), got)
	}
	table.Add("ann", -2, -15)
	if err := table.Check(&empty); err != nil {
		t.Error(err)
	}
}

func TestNotesExceed_OnlyAHardLimit(t *testing.T) {
	var table Table
	table.SetLimits(Limits{Bytes: 10}, map[string]Limits{"soft": {Bytes: 10, Soft: true}})
	for owner, want := range map[string]bool{"": false, "soft": false, "ann": true} {
		table.Add(owner, 1, 8)
		if _, exceeds := table.NotesExceed(owner, 2); exceeds {
			t.Errorf("%q may not fill its quota", owner)
		}
		if _, exceeds := table.NotesExceed(owner, 3); exceeds != want {
			t.Errorf("%q exceeds its quota: %t", owner, exceeds)
		}
	}
}
