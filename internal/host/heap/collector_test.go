package heap

import (
	"math"
	"runtime/debug"
	"testing"
)

func TestLimitHeap_GOMEMLIMITSet_KeepsIt(t *testing.T) {
	defer debug.SetMemoryLimit(debug.SetMemoryLimit(math.MaxInt64))
	t.Setenv("GOMEMLIMIT", "")
	if got := LimitHeap(gib); got != gib || debug.SetMemoryLimit(-1) != gib {
		t.Errorf("the limit is %d, want 1 GiB", got)
	}
	t.Setenv("GOMEMLIMIT", "1GiB") // as if the runtime had read it at its start
	if got := LimitHeap(2 * gib); got != gib {
		t.Errorf("the limit is %d, want the 1 GiB of the environment", got)
	}
}
