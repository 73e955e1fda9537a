package postgres

import (
	"context"
	"fmt"
	"slices"

	"reparto/internal/core/task"
)

// Probation is the time after a start in which a balancer has not yet proved that it stays up.
//
// Each balancer's share of the stored tasks is called a node journal. A restarted balancer normally takes its journals
// back before any other balancer may take them over. In a crash loop it would keep the tasks for ever, and finish none.
// So a balancer that restarts during its probation leaves its journals to a balancer that has stayed up for longer.
//
// For example, balancer A holds node journal 1, and balancer B has held node journal 2 since 09:00.
//
//  1. At 10:00:00, A crashes and restarts. The heartbeat counter of journal 1 is 500, without probationBit, so A takes
//     the journal back. A records the time, raises the counter to 501, and sets the bit, which gives 2^62 + 501.
//  2. At 10:00:05, A crashes again, before it has called EndProbation. The bit stays set.
//  3. The next process of A finds the bit. B is connected, and has been up since before 10:00:00. So A leaves journal 1
//     alone, and creates journal 3 for its new tasks.
//  4. B sees that the counter of journal 1 has stopped, and takes that journal over, which clears the bit.
//
// Without B, A would take journal 1 back in step 3, and FailedProbation would return true.

// probationBit is a flag in a balancer's stored heartbeat counter (the column "beat"). It is set while the balancer is
// on probation: it has just started, and may be in a crash loop. Keeping the flag in the counter avoids a schema
// change, and older releases preserve the flag, since they only increment and compare the counter. Read the flag
// through onProbation, and write it through the two SQL expressions below.
const probationBit uint64 = 1 << 62

// onProbation reports whether the last holder of the node journal j (one balancer's share of the stored tasks) is on
// probation: that balancer has started, and has not yet called EndProbation. If it has died in that state, it may be in
// a crash loop.
func onProbation(j task.JournalInfo) bool { return j.Beat&probationBit != 0 }

// These SQL expressions set and clear the flag in a balancer's heartbeat counter that marks the balancer as newly
// started and not yet stable.
var (
	beatWithProbation    = fmt.Sprintf("(beat | %d)", probationBit)
	beatWithoutProbation = fmt.Sprintf("(beat %% %d)", probationBit)
)

// betterLeft reports whether a starting balancer should leave the tasks in the node journal j to the other balancers.
// Two conditions must hold. The journal's last holder has stopped while still on probation, which suggests a crash
// loop. And some connected balancer has been up since before that holder started.
func betterLeft(j task.JournalInfo, all []task.JournalInfo) bool {
	outlived := func(other task.JournalInfo) bool { return other.Connected && other.Since.Before(j.Since) }
	return onProbation(j) && slices.ContainsFunc(all, outlived)
}

// beginProbation records in the database that this balancer has just started, and is not yet known to be stable. If the
// process crashes before EndProbation, that record tells the next process that it may be in a crash loop.
func (s *Store) beginProbation(ctx context.Context) error {
	if !s.o.Probation {
		return nil
	}
	_, err := s.reads.Exec(ctx, "UPDATE reparto.journal SET beat = "+beatWithProbation+" WHERE holder = $1", s.holder)
	return err
}

// EndProbation records in the database that this balancer has proved to be stable. The record matters when the balancer
// restarts after a crash. With the record, the balancer takes its stored tasks back. Without it, the balancer suspects
// a crash loop, and may leave those tasks to another balancer (see betterLeft).
func (s *Store) EndProbation(ctx context.Context) error {
	ctx, end, err := s.begin(ctx)
	if err != nil {
		return err
	}
	defer end()
	clearBit := "UPDATE reparto.journal SET beat = " + beatWithoutProbation +
		" WHERE holder = $1 AND beat = " + beatWithProbation
	_, err = s.session.Exec(ctx, clearBit, s.holder)
	return s.explain(ctx, "end the probation", err)
}

// FailedProbation reports whether this balancer may be in a crash loop: Open has taken back the tasks of a previous
// process that ended before it had declared itself stable with EndProbation.
func (s *Store) FailedProbation() bool { return s.failedProbation }
