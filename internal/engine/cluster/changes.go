package cluster

import (
	"context"
	"fmt"
	"strings"
	"time"

	"reparto/internal/engine/cluster/feed"
	"reparto/internal/engine/mail"
)

// changesOf asks a balancer for the changes of its tasks.
var changesOf = mail.ReleasedTopic[feed.Question, feed.Batch]("changes", mail.InlineJSON)

// feedSources implements feed.Sources.
type feedSources struct{ c *Cluster }

func (s feedSources) Ask(ctx context.Context, q feed.Question) (batches []feed.Batch, complete bool) {
	complete = true
	for _, r := range changesOf.AskOthers(ctx, s.c.mail, q) {
		if r.Err == nil {
			batches = append(batches, r.Answer)
		} else {
			complete = false
		}
	}
	return batches, complete
}

func (s feedSources) Members() (version string, asOf time.Time) {
	asOf = s.c.lastRenewal()
	s.c.mu.Lock()
	defer s.c.mu.Unlock()
	var b strings.Builder
	for _, j := range s.c.journals {
		fmt.Fprintln(&b, j.ID, j.Epoch, j.Holder)
	}
	return b.String(), asOf
}

// Position is that of the Dispatcher, or an earlier time while changes of other balancers are on
// their way.
func (b *Backend) Position() time.Time { return b.c.feed.Position() }
