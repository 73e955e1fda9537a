package journal

import (
	"maps"
	"slices"
	"testing"
)

func TestCut_NamesAreRemoved_KeepsWhatPrecedesTheLastOther(t *testing.T) {
	j := Load(nil)
	j.SetParallel()
	order := NewOrder(nil, j)
	for call, names := range [][]string{{"outer", "inner"}, {"second"}, {"third"}} {
		order.happen(item{op: opReceived, call: ID(call)}, 0, false)
		j.Fail(ID(call), ID(call), &Failure{})
		for _, name := range names {
			j.Begin(name)
		}
		j.Saved(names[len(names)-1])
		j.Begin("unmarked")
	}
	record, _ := j.Take()
	for want, names := range [][]string{{"unmarked"}, {"inner"}, {"inner", "second"}, {"third"}} {
		whole := Load([][]byte{record})
		whole.Cut(names)
		cut := Load([][]byte{whole.Whole()})
		got := slices.Sorted(maps.Keys(cut.failures))
		if !slices.Equal(got, []ID{0, 1, 2}[:want]) || len(cut.events) != want {
			t.Errorf("with %q: got the failures %v and the events %v; want %d of each", names, got, cut.events, want)
		}
	}
}
