package outbox

import (
	"context"
	"time"

	"reparto/internal/wire/loop"
)

const (
	shortestPause = 5 * time.Millisecond
	// commitTime is about how long an application takes to insert a row and to commit.
	commitTime = time.Millisecond
	// longestRest limits the time for which the rows of a busy outbox gather.
	longestRest = 20 * time.Millisecond
)

// progress is the result of a round.
type progress struct {
	busy bool          // it has found rows, so more may be there
	rest time.Duration // the least time until the next round
}

// restAfter returns for how long rows should gather after a read of at most limit. A round costs as much as dozens of
// rows, so a busy relay makes few of them, unless it is behind.
func restAfter(rows []row, limit int) time.Duration {
	bytes := 0
	for i := range rows {
		bytes += len(rows[i].Payload) + len(rows[i].Options)
	}
	behind := len(rows) >= limit || bytes > maxBytes/2
	if behind || len(rows) == 0 {
		return 0
	}
	return min(time.Duration(len(rows)-1)*commitTime, longestRest)
}

// pace times the rounds that succeed.
type pace struct {
	longest time.Duration   // Options.Poll
	written <-chan struct{} // Options.Written
	pause   time.Duration   // the last one; 0 after a busy round
	// announced is when written has received; zero once a round has found rows.
	announced time.Time
}

// wait returns when the next round is due, or ctx has ended.
func (p *pace) wait(ctx context.Context, last progress) {
	if last.rest > 0 {
		loop.Sleep(ctx, last.rest)
	}
	switch {
	case last.busy:
		p.pause, p.announced = 0, time.Time{}
		return
	case p.announced.IsZero():
		p.pause = max(2*p.pause, shortestPause)
	default: // a row waits for at most a quarter of the time that its transaction has taken
		p.pause = max(time.Since(p.announced)/4, commitTime)
	}
	p.pause = min(p.pause, p.longest)
	select {
	case <-time.After(p.pause):
	case <-p.written:
		p.announced = time.Now()
		loop.Sleep(ctx, commitTime)
	case <-ctx.Done():
	}
}
