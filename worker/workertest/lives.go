package workertest

import (
	"slices"

	"reparto/gen/reason"
	pb "reparto/gen/reparto/v1"
)

// defaultMaxLives is that of Run.MaxLives.
const defaultMaxLives = 10_000

// BegunAgain returns how often the handler has called worker.BeginAgain, and the last payload that it gave. From the
// first time on, that replaces the payload of the task that is passed to Call.
func (r *Run) BegunAgain() (times int, payload []byte) {
	r.mu.Lock()
	defer r.mu.Unlock()
	return r.ledger.begunAgain, slices.Clone(r.ledger.payload)
}

// beginAgain applies that part of a save.
func (l *ledger) beginAgain(next *pb.BeginAgain) *pb.Error {
	if size := len(next.GetPayload()); size > l.maxPayload {
		return refusal(reason.PayloadTooLarge,
			"the payload has %d bytes; at most %d are allowed (Run.MaxPayload)", size, l.maxPayload)
	}
	l.inbox.deleteIf(func(s *signal) bool {
		return s.GetTakenBy() != "" && !slices.Contains(next.GetUndelivered(), s.GetTakenBy())
	})
	all := map[string]bool{}
	for _, name := range l.names {
		all[name] = true
	}
	l.remove(all)
	l.cutJournal()
	l.Records, l.recordBytes = nil, 0
	l.payload, l.keySeed = next.GetPayload(), nil
	l.begunAgain++
	return nil
}
