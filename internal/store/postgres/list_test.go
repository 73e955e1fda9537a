package postgres

import (
	"testing"

	"reparto/internal/core/task"
	"reparto/internal/store/storetest"
	"reparto/internal/test/testkit"
)

func TestList_BesideALargeRun_ReadsNoneOfItsRows(t *testing.T) {
	testkit.Long(t)
	for _, state := range []task.State{task.Scheduled, task.Succeeded} {
		url := database(t)
		s := open(t, url, "a")
		queries := storetest.LargeRun(t, s, 500, state)
		all := plans(t, url, s, func() {
			for _, q := range queries {
				if page, _, err := s.List(t.Context(), q); err != nil || len(page) != 1 {
					t.Errorf("%+v: %d tasks, error %v", q, len(page), err)
				}
			}
		})
		if len(all) < len(queries) {
			t.Errorf("%d statements for %d pages", len(all), len(queries))
		}
		for _, plan := range all {
			if rows := rowsOf([]string{plan}); rows > 50 {
				t.Errorf("the server has handled %d rows:\n%s", rows, plan)
			}
		}
	}
}
