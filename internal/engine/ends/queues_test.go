package ends

import (
	"slices"
	"testing"
)

func TestQueues_TwoRangesOfOneQueue_AreMergedInItsPlace(t *testing.T) {
	first, other := markRange{1, "c", "f"}, markRange{2, "x", "y"}
	for name, c := range map[string]struct{ second, want markRange }{
		"later":       {markRange{1, "h", "k"}, markRange{1, "c", "k"}},
		"earlier":     {markRange{1, "a", "b"}, markRange{1, "a", "f"}},
		"overlapping": {markRange{1, "e", "g"}, markRange{1, "c", "g"}},
		"inside":      {markRange{1, "d", "e"}, first},
		"around":      {markRange{1, "a", "k"}, markRange{1, "a", "k"}},
	} {
		q := newQueues()
		q.add(first)
		q.add(other)
		q.add(c.second)
		got, want := q.beginRound(), []markRange{c.want, other}
		if !slices.Equal(got, want) {
			t.Errorf("%s: the round has %v, want %v", name, got, want)
		}
	}
}

func TestQueues_RangeIsAddedDuringARound_WaitsForTheNext(t *testing.T) {
	q := newQueues()
	q.add(markRange{1, "a", "c"})
	q.beginRound()
	q.add(markRange{1, "c", "e"})
	if !q.has("a") || !q.has("c") || q.has("e") {
		t.Errorf("during the round: a %v, c %v, e %v; want a and c", q.has("a"), q.has("c"), q.has("e"))
	}
	q.endRound()
	if got := q.beginRound(); !slices.Equal(got, []markRange{{1, "c", "e"}}) {
		t.Errorf("the next round has %v", got)
	}
}

func TestQueues_MoreThanOneRoundHolds_EachHasOneTurn(t *testing.T) {
	q := newQueues()
	var got, want []markRange
	for queue := range uint32(2*roundSize + 1) {
		want = append(want, markRange{queue, "a", "b"})
		q.add(want[queue])
	}
	for len(q.added) > 0 && q.await(t.Context()) {
		got = append(got, q.beginRound()...)
		q.endRound()
	}
	if !slices.Equal(got, want) {
		t.Errorf("the rounds had %d ranges, want all %d in their order", len(got), len(want))
	}
}
