package cluster

import (
	"slices"
	"testing"
	"time"
)

// withReserved returns three balancers, of which c has stopped and reserved its journal. The observer a has the most
// journals, so its turn comes after that of b.
func withReserved() *fleet {
	f := newFleet(2, 1, 1)
	f.run(time.Minute)
	c := &f.journals[3]
	c.Holder, c.Connected, c.Reserved = "", false, true
	return f
}

func TestRule_ReservedJournal_IsDueALeaseLater(t *testing.T) {
	f := withReserved()
	if _, adopted := f.run(14*time.Second, ""); adopted != nil || !f.journals[3].Reserved {
		t.Fatalf("within the lease, %v are adopted, and the journal is %+v", adopted, f.journals[3])
	}
	f.now = f.now.Add(3 * time.Second) // the lease, and the turn of b
	if adopt, _ := f.rule.observe(f.now, f.journals); len(adopt) != 1 || f.journals[3].Reserved {
		t.Errorf("after the lease, %+v are adopted, and the journal is %+v", adopt, f.journals[3])
	}
}

func TestRule_WorkerEndsTheReservation_AdoptsOutOfTurn(t *testing.T) {
	f := withReserved()
	f.rule.endReservation(f.journals[3].Journal)
	if after, adopted := f.run(time.Minute, ""); after != 0 || !slices.Equal(adopted, []uint32{4}) {
		t.Errorf("%v are adopted after %v", adopted, after)
	}
}

func TestRule_JournalIsReservedByItsNextHolder_EarlierClaimDoesNotCount(t *testing.T) {
	f := withReserved()
	f.rule.endReservation(f.journals[3].Journal)
	f.journals[3].Epoch++
	if _, adopted := f.run(14*time.Second, ""); adopted != nil || len(f.rule.claimed) > 0 {
		t.Errorf("%v are adopted, and %v are claimed", adopted, f.rule.claimed)
	}
}
