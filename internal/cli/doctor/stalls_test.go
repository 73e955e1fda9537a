package doctor

import (
	"strings"
	"testing"

	"reparto/internal/api"
	"reparto/internal/engine/dispatch"
	"reparto/internal/engine/problem"
)

func TestStalls_BalancerReportsOne_Warns(t *testing.T) {
	b := serve(t, listenTCP(t), api.Options{}, dispatch.Options{})
	b.d.Problems().Set(problem.Backlog, problem.Fact{Details: problem.Details("error", "the disk is gone")})
	b.examine(t, Options{Largest: -1}).want(t, "stalled", Warn, "the disk is gone")
}

func TestAdoptions_NoOtherBalancerHasTheMemory_Warns(t *testing.T) {
	var found []Finding
	e := &examination{notify: func(f Finding) { found = append(found, f) }}
	e.adoptions(map[string]int64{"a": 3<<20 + 1})
	if len(found) != 1 || found[0].Status != Warn || !strings.Contains(found[0].Said, "if a were lost") || !strings.Contains(found[0].Said, "4 MiB") {
		t.Errorf("found %+v", found)
	}
}
