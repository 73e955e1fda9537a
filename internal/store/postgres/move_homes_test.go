package postgres

import (
	"maps"
	"slices"
	"testing"

	"reparto/internal/core/task"
	"reparto/internal/store/storetest"
)

func TestMoveHomes_WarmAndColdTasks_GoToAJournalThatOthersAdopt(t *testing.T) {
	t.Parallel()
	url := database(t)
	a, b := open(t, url, "a"), open(t, url, "b")
	moves := task.Shelf{Priority: task.DefaultPriority, Function: "moves"}
	stays := task.Shelf{Priority: task.DefaultPriority, Function: "stays"}
	for name, journal := range map[string]uint32{"moves": a.own, "stays": a.own, "foreign": b.own} {
		storetest.Write(t, a, task.Change{Swap: &task.Swap{Kind: task.Home, Name: name, To: task.HomeBody(journal)}})
	}
	for _, shelf := range []task.Shelf{moves, stays} {
		cold, warm := storetest.Cold("cold "+shelf.Function, shelf, 1), storetest.Small("warm "+shelf.Function, task.Queued)
		cold.Record.Function, warm.Function = shelf.Function, shelf.Function
		storetest.Write(t, a, cold, storetest.New(warm))
	}
	storetest.WantShelves(t, a, map[task.Shelf]int{moves: 1, stays: 1})

	journals, err := a.MoveHomes(t.Context(), []string{"moves", "foreign"})
	if err != nil || journals["foreign"] != b.own || journals["moves"] <= b.own {
		t.Fatalf("%v, %v", journals, err)
	}
	if again, err := a.MoveHomes(t.Context(), []string{"moves", "foreign"}); err != nil || !maps.Equal(again, journals) {
		t.Errorf("the repeated call: %v, %v", again, err)
	}
	late := storetest.Later(storetest.Small("warm moves", task.Running), task.Queued)
	if verdicts, err := a.Write(t.Context(), []task.Change{late}); err != nil || len(verdicts) != 1 || verdicts[0].Code != task.Conflict {
		t.Errorf("a later change by the earlier holder: %v, %v", verdicts, err)
	}
	all, err := b.Beat(t.Context())
	i := slices.IndexFunc(all, func(j task.JournalInfo) bool { return j.ID == journals["moves"] })
	if err != nil || len(all) != 3 || i < 0 || all[i].Holder != "" || all[i].Epoch != 0 {
		t.Fatalf("%+v, %v", all, err)
	}
	adopt(t, b, all[i])
	for s, shelf := range map[*Store]task.Shelf{a: stays, b: moves} {
		storetest.WantShelves(t, s, map[task.Shelf]int{shelf: 1})
		if page, _, err := s.Load(t.Context(), task.Page{Limit: 9}); err != nil || len(page) != 1 || page[0].Function != shelf.Function {
			t.Errorf("the holder of %s has %+v, %v", shelf.Function, page, err)
		}
	}
}
