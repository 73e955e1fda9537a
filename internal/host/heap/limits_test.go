package heap

import "testing"

// TestDerive_AllLimitsReached_FitMemory: if all limits are reached, with one slow client,
// the heap stays within the collector's limit, and the process within its memory.
func TestDerive_AllLimitsReached_FitMemory(t *testing.T) {
	const program, durableTask = 15 * mib, 650
	for memory := 256 * mib; memory <= 64*gib; memory *= 2 {
		l := Derive(memory)
		full := program + l.Tasks + l.Enqueues + l.Resident + l.Kept + l.Outbox + l.DurableTasks*durableTask
		if full > l.Heap+l.Heap/50 {
			t.Errorf("%d MiB: the heap may be asked to hold %d MiB, and has %d", memory/mib, full/mib, l.Heap/mib)
		}
		if l.Heap+l.Store+memory/8 > memory {
			t.Errorf("%d MiB: %d for the heap and %d for the store leave too little", memory/mib, l.Heap/mib, l.Store/mib)
		}
	}
}

func TestDerive_LargeMachine_HasLargestLimits(t *testing.T) {
	unknown := Derive(0)
	for _, memory := range []int{8 * gib, 1024 * gib} {
		l := Derive(memory)
		l.Heap, l.Intake, l.Account = unknown.Heap, unknown.Intake, unknown.Account
		if l != unknown {
			t.Errorf("%d GiB: %+v, want %+v", memory/gib, l, unknown)
		}
	}
	if unknown.Tasks != gib || unknown.DurableTasks != 2_000_000 || unknown.Window != mib {
		t.Errorf("the largest limits are %+v", unknown)
	}
}
