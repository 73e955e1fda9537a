package link

import (
	"testing"
	"time"

	"reparto/internal/core/task"
	"reparto/internal/engine/dispatch"
)

func TestClaimedAttempt_OnlyTheRunningOneWithItsToken_IsFound(t *testing.T) {
	r := &task.Record{ID: "job", Attempts: []task.Attempt{
		{Number: 1, Token: 11, Ended: time.Now()},
		{Number: 2, Token: 22},
	}}
	for name, c := range map[string]struct {
		claim dispatch.Claim
		found bool
	}{
		"the running attempt": {dispatch.Claim{TaskID: "job", Attempt: 2, Token: dispatch.ForeignToken(22)}, true},
		"an ended attempt":    {dispatch.Claim{TaskID: "job", Attempt: 1, Token: dispatch.ForeignToken(11)}, false},
		"the owner's token":   {dispatch.Claim{TaskID: "job", Attempt: 2, Token: 22}, false},
		"another number":      {dispatch.Claim{TaskID: "job", Attempt: 3, Token: dispatch.ForeignToken(22)}, false},
		"another task":        {dispatch.Claim{TaskID: "other", Attempt: 2, Token: dispatch.ForeignToken(22)}, false},
	} {
		if _, found := claimedAttempt(r, map[uint64]*dispatch.Claim{c.claim.Token: &c.claim}); found != c.found {
			t.Errorf("%s: found is %v", name, found)
		}
	}
}
