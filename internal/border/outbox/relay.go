// Package outbox moves tasks from a table in an application's PostgreSQL to a balancer. The
// application adds them in its own transactions, so a task exists exactly if its transaction commits.
// Signals take the same way, in a second table.
//
//	_, err := outbox.Install(ctx, conn)
//	r := outbox.NewRelay(client.New(balancer), outbox.Options{Connect: connect, Poll: time.Second, Log: log})
//	r.Run(ctx)
//
// A row is deleted after the balancer has stored its task. After any failure it is sent again, and
// the balancer recognizes the task by its ID. The relay keeps nothing in the database's session,
// so it works through poolers, and any number of relays take turns.
package outbox

import (
	"context"
	"errors"
	"log/slog"
	"sync"
	"sync/atomic"
	"time"

	"github.com/cenkalti/backoff/v5"
	"github.com/jackc/pgx/v5"

	"reparto/client"
	"reparto/internal/wire/loop"
)

// Options configure a Relay. All fields except Written are required.
type Options struct {
	// Connect returns a new connection that prepares no statements.
	Connect func(context.Context) (*pgx.Conn, error)
	// Poll is the longest pause between two rounds.
	Poll time.Duration
	// Written receives when a row is about to be committed. The pauses then begin again with the shortest.
	Written <-chan struct{}
	// Log receives a line when rows can't be passed on, and why.
	Log *slog.Logger
}

const (
	shortestPause = 5 * time.Millisecond
	// commitTime is about how long an application takes to insert a row and to commit.
	commitTime = 2 * time.Millisecond
	// sendTimeout is for the balancer's answer. PostgreSQL ends a round that is idle for 15 s, so that
	// a relay that hangs releases the lock. roundTimeout is for a database that hangs.
	sendTimeout  = 10 * time.Second
	roundTimeout = 30 * time.Second
)

// Relay moves the rows of one outbox.
type Relay struct {
	client  *client.Client
	o       Options
	trouble atomic.Pointer[error] // of the last round; nil if it has succeeded
	relayed atomic.Int64

	// Only Run uses these.
	conn    *pgx.Conn // nil: not connected
	held    holds
	distant distantRows
	apart   map[string]*call // by function
	sending sync.WaitGroup
	signals *signalRelay
	// limit is the most rows in a request. It is halved to find a row that makes a whole request fail.
	limit int
}

// ErrStarting is the result of Relay.Ready until the first round has ended.
var ErrStarting = errors.New("the relay is starting")

// NewRelay returns a Relay that has not connected yet.
func NewRelay(c *client.Client, o Options) *Relay {
	r := &Relay{client: c, o: o, held: newHolds(), apart: map[string]*call{}, limit: maxRows}
	r.distant.last = time.Now()
	r.signals = newSignalRelay(c, o.Log)
	r.trouble.Store(&ErrStarting)
	return r
}

// Ready returns why the last round has failed; nil if it has not. It may be called concurrently.
func (r *Relay) Ready() error {
	if err := r.trouble.Load(); err != nil {
		return *err
	}
	return nil
}

// Run relays rows until ctx ends. After any error it tries again.
func (r *Relay) Run(ctx context.Context) {
	defer r.disconnect(ctx)
	defer r.endApart()
	defer r.signals.end()
	afterErrors := backoff.NewExponentialBackOff()
	afterErrors.InitialInterval, afterErrors.MaxInterval = 100*time.Millisecond, 2*time.Second
	for idle := time.Duration(0); ; {
		busy, err := r.try(ctx)
		if ctx.Err() != nil {
			return
		}
		r.report(err)
		if idle = min(max(2*idle, shortestPause), r.o.Poll); busy {
			idle = 0
		}
		pause, written := idle, r.o.Written
		if busy || err != nil {
			written = nil
		}
		if err != nil {
			pause = afterErrors.NextBackOff()
		} else {
			afterErrors.Reset()
		}
		select {
		case <-time.After(pause):
		case <-written:
			idle = 0
			loop.Sleep(ctx, commitTime)
		case <-ctx.Done():
		}
	}
}

// try makes one round, and reports whether the next should follow at once.
func (r *Relay) try(ctx context.Context) (busy bool, err error) {
	ctx, cancel := context.WithTimeout(ctx, roundTimeout)
	defer cancel()
	if r.conn == nil {
		if r.conn, err = r.o.Connect(ctx); err != nil {
			return false, err
		}
		err = CheckVersion(ctx, r.conn)
	}
	if err == nil {
		busy, err = transact(ctx, r.conn, func(tx pgx.Tx) (bool, error) { return r.rounds(ctx, tx) })
	}
	if hasCode(err, invalidBytes, untranslatable) {
		err = errors.Join(err, refuseUnreadable(ctx, r.conn))
	}
	if _, byBalancer := errors.AsType[*client.Error](err); err != nil && !byBalancer {
		r.disconnect(ctx)
	}
	return busy && err == nil, err
}

// rounds moves tasks, and then signals, which may have waited for them.
func (r *Relay) rounds(ctx context.Context, tx pgx.Tx) (busy bool, err error) {
	if busy, err = r.round(ctx, tx); err != nil {
		return false, err
	}
	arrived, err := r.signals.round(ctx, tx)
	r.relayed.Add(int64(arrived))
	return busy || arrived > 0, err
}

func (r *Relay) disconnect(ctx context.Context) {
	if r.conn != nil {
		_ = r.conn.Close(ctx) // it ends the connection in any case
		r.conn = nil
		r.signals.usable = false
	}
}

// report logs a change between success and trouble, or to another trouble.
func (r *Relay) report(err error) {
	switch before := r.Ready(); {
	case err == nil:
		r.trouble.Store(nil)
		if before != nil {
			r.o.Log.Info("relaying")
		}
	case before == nil || before.Error() != err.Error():
		r.trouble.Store(&err)
		r.o.Log.Warn("the rows wait; trying again", "error", err)
	}
}
