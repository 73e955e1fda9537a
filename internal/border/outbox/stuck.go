package outbox

import (
	"errors"
	"slices"
	"time"

	"google.golang.org/grpc/codes"

	"reparto/gen/reason"
	pb "reparto/gen/reparto/v1"
)

// A relay may be stuck although no round has failed: a round has not ended yet, or the rounds only hold their rows.

const (
	// longRound is the time from which a running round counts as stuck.
	longRound = 10 * time.Second
	// longOutage is the time from which a storeOutage does.
	longOutage = 5 * time.Second
)

var errLongRound = errors.New("the relay has waited for the database or the balancer for over " + longRound.String())

// storeOutage is a series of requests of which the balancer has stored no task, because its store fails. Rows that wait
// for a limit or for another balancer are no outage.
type storeOutage struct {
	began, seen time.Time // the start of the first request, and the end of the last
	last        holdReason
}

// note takes the results of a shared request that was sent at the given time.
func (o *storeOutage) note(sent time.Time, results []*pb.Enqueued) {
	if slices.ContainsFunc(results, isStored) {
		*o = storeOutage{}
		return
	}
	i := slices.IndexFunc(results, blamesStore)
	if i < 0 {
		return
	}
	if sent.After(o.last.until) {
		o.began = sent
	}
	o.seen, o.last = time.Now(), newHoldReason(results[i].GetError().GetMessage(), usualHold)
}

// err returns nil unless the outage is long, and goes on.
func (o *storeOutage) err() error {
	if o.seen.Sub(o.began) < longOutage || time.Now().After(o.last.until) {
		return nil
	}
	return errors.New("the balancer can't store the tasks: " + o.last.text)
}

func isStored(result *pb.Enqueued) bool { return result.GetError() == nil && !result.GetSendApart() }

func blamesStore(result *pb.Enqueued) bool {
	e := result.GetError()
	return e.GetReason() == string(reason.StoreUnavailable) || codes.Code(e.GetCode()) == codes.DeadlineExceeded
}
