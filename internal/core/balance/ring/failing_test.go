package ring

import "testing"

func TestPassesOver_OtherMembersTakeNoTurns_CountsOnlyActiveWorkers(t *testing.T) {
	const (
		remote   = "remote"
		draining = "draining"
	)
	for _, c := range []struct {
		workers, failing int
		want             bool
	}{
		{1, 1, false}, {2, 0, false}, {2, 1, true}, {5, 2, false}, {6, 2, true}, {8, 3, false}, {9, 3, true},
	} {
		for _, others := range []string{remote, draining} {
			r := &Ring[string]{}
			for n := range c.workers {
				if pos := r.Join(named("worker"), Member{}); n < c.failing {
					r.SetTrouble(pos, Failing)
				}
			}
			for range 3 {
				pos := r.Join(named(others), Member{Remote: others == remote})
				if others == draining {
					r.Withdraw(pos)
				}
			}
			if got := r.PassesOver(); got != c.want {
				t.Errorf("%d of %d workers fail beside %s members: got %v", c.failing, c.workers, others, got)
			}
		}
	}
}
