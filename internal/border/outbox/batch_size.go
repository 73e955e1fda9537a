package outbox

import (
	"context"
	"errors"
	"time"

	"reparto/internal/wire/portion"
)

// batchSize limits the rows and the bytes that one round reads. After a round that has timed out at the database or at
// the balancer, it allows a fraction of both. Only the goroutine of Relay.Run uses it.
type batchSize struct {
	size    *portion.Size // in rows
	maxRows int

	// These describe the present round.
	began  time.Time
	amount int // how much it handles, in rows of the largest average size
}

func newBatchSize(maxRows int) batchSize {
	return batchSize{size: portion.NewSize(1, maxRows, sendTimeout), maxRows: maxRows}
}

// begin returns the limits of a read. Call end when its round is over.
func (b *batchSize) begin() (rows, bytes int) {
	rows = b.size.Get()
	b.began, b.amount = time.Now(), rows
	return rows, int(int64(maxBytes) * int64(rows) / int64(b.maxRows))
}

// read records what the read has returned.
func (b *batchSize) read(rows, bytes int) { b.amount = b.amountOf(rows, bytes) }

func (b *batchSize) amountOf(rows, bytes int) int { return max(rows, bytes/(maxBytes/b.maxRows)) }

// timedOut records that the balancer has not answered a request in time. That may be one of an earlier round.
func (b *batchSize) timedOut(rows, bytes int) {
	b.size.Note(b.amountOf(rows, bytes), sendTimeout, context.DeadlineExceeded)
	b.amount = 0 // so that the end of this round does not undo it
}

// end adapts the size to the result of a round, whose context is ctx.
func (b *batchSize) end(ctx context.Context, err error) {
	if err != nil && errors.Is(ctx.Err(), context.DeadlineExceeded) {
		err = context.DeadlineExceeded
	}
	b.size.Note(b.amount, time.Since(b.began), err)
	b.amount = 0
}
