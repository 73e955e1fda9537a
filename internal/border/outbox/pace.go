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
	// longestRest is the longest time for which a busy relay pauses so that new rows accumulate into one batch.
	longestRest = 20 * time.Millisecond
)

// progress is the result of a round: one transaction in which the relay reads outbox rows and sends them on.
type progress struct {
	busy bool          // the round has found rows, so more rows may be waiting
	rest time.Duration // the least time until the relay reads the outbox again
}

// restAfter returns how long the relay should pause after it has read these rows, so that new rows accumulate. A
// transaction's overhead equals the cost of dozens of rows, so larger batches are cheaper. If the read has reached its
// limit, there is a backlog, and the relay does not pause.
func restAfter(rows []row, limit int) time.Duration {
	behind := len(rows) >= limit || bytesOf(rows) > maxBytes/2
	if behind || len(rows) == 0 {
		return 0
	}
	return min(time.Duration(len(rows)-1)*commitTime, longestRest)
}

// pace decides how long the relay waits after a successful read of the outbox before it reads again.
type pace struct {
	longest time.Duration   // the longest pause, from Options.Poll
	written <-chan struct{} // receives when a row is about to be committed; from Options.Written
	pause   time.Duration   // the previous pause; 0 after a read that has found rows
	// announced is when the application last sent on `written`, to say that it is about to commit an outbox row. The
	// field is reset to zero once the relay finds rows.
	announced time.Time
}

// wait blocks until the relay should read the outbox again, or until ctx ends.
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
	default: // the application is about to commit a row: poll soon, but less often the longer the commit takes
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
