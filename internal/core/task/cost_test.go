package task

import "testing"

func TestCost_ManySmallNotes_EndAWrite(t *testing.T) {
	if c := (Change{NotesOf: "a", Notes: OpenNotes(make([]string, 20_000))}); c.Cost() < WriteCost {
		t.Errorf("20,000 rows cost %d, and a write may cost %d", c.Cost(), WriteCost)
	}
}
