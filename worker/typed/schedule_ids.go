package typed

import (
	"context"
	"crypto/sha256"
	"encoding/json"
	"sync"

	"google.golang.org/grpc/codes"

	"reparto/client/schedules"
)

// defaultIDs has the last schedule that this process has put under each default ID, through any client.
var defaultIDs = scheduleIDs{last: map[string]fingerprint{}}

// maxDefaultIDs bounds the memory of a program that schedules jobs with ever new names.
const maxDefaultIDs = 10_000

// scheduleIDs detects a schedule that replaces another by mistake. Its methods may be called concurrently.
type scheduleIDs struct {
	mu   sync.Mutex
	last map[string]fingerprint
}

type fingerprint [sha256.Size]byte

// fingerprintOf identifies a schedule as its caller gave it, with the argument and the key of its task t. It leaves out
// the metadata of middleware, such as a trace, which differs from call to call.
func fingerprintOf(s Schedule, t Options) fingerprint {
	s.Task.Payload, s.Task.Key = t.Payload, t.Key
	s.Paused, s.Note = false, ""
	encoded, _ := json.Marshal(s) // the balancer refuses the times and numbers that JSON lacks
	return sha256.Sum256(encoded)
}

// forgetDeleted forgets a different schedule under id if the balancer of c does not have it. Only such a schedule costs
// a call.
func (ids *scheduleIDs) forgetDeleted(ctx context.Context, c *schedules.Client, id string, next fingerprint) {
	ids.mu.Lock()
	last, known := ids.last[id]
	ids.mu.Unlock()
	if !known || last == next {
		return
	}
	_, err := c.Get(ctx, id)
	if codeOf(err) == codes.NotFound {
		ids.forget(id)
	}
}

func (ids *scheduleIDs) forget(id string) {
	ids.mu.Lock()
	defer ids.mu.Unlock()
	delete(ids.last, id)
}

// record notes a stored schedule, and reports whether it has replaced a different one.
func (ids *scheduleIDs) record(id string, next fingerprint) (replaced bool) {
	ids.mu.Lock()
	defer ids.mu.Unlock()
	last, known := ids.last[id]
	if known || len(ids.last) < maxDefaultIDs {
		ids.last[id] = next
	}
	return known && last != next
}
