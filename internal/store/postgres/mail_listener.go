package postgres

import (
	"context"
	"sync"
	"time"

	"github.com/jackc/pgx/v5"
	"github.com/jackc/pgx/v5/pgconn"

	"reparto/internal/core/task"
	"reparto/internal/store/postgres/pgdial"
	"reparto/internal/wire/loop"
)

// mailPoll is how often a MailListener checks for messages from other balancers if no NOTIFY arrives. A NOTIFY can be
// late, since it may wait behind large tasks that other balancers send over the same database connection.
const mailPoll = time.Second

// MailListener receives the messages that other balancers leave in the database, for a Store that must use few
// connections (Options.SharedPool). It opens no connection of its own. It gets its notifications on the connection over
// which balancers send tasks, and it reads the messages through the shared pool.
type MailListener struct {
	store *Store
	woken chan struct{} // signals that there may be new messages to read

	mu        sync.Mutex // guards the fields below; to hold both mutexes, lock Store.mu before this one
	events    task.Inbox // notifications that Store.Receive has not returned yet
	connected bool
	// relisten is called when the set of NOTIFY channels has changed. It makes the caller of Listen subscribe again.
	// It is nil unless connected.
	relisten func()
}

// MailListener returns the Store's listener, or nil without Options.SharedPool.
func (s *Store) MailListener() *MailListener { return s.listener }

// Listen subscribes conn to the NOTIFY channels that announce messages for this balancer. The set of channels can
// change, as when this balancer takes over the tasks of a crashed one. The MailListener then calls the function
// `again`, which must make the owner of conn call Listen once more.
func (l *MailListener) Listen(ctx context.Context, conn *pgx.Conn, again func()) error {
	l.mu.Lock()
	l.relisten = again // set this first, so that a change of the channels to listen to is not missed meanwhile
	l.mu.Unlock()
	// Ignore the error, since Store.Receive reports it too. Store.journals fails only if this balancer has lost its
	// permission to write to the store.
	journals, _, _ := l.store.journals()
	if listensTo(conn, journals) {
		return nil
	}
	ctx, cancel := context.WithTimeout(ctx, l.store.o.Lease)
	defer cancel()
	if err := listenTo(ctx, conn, journals); err != nil {
		return err
	}
	l.mu.Lock()
	defer l.mu.Unlock()
	if !l.connected {
		l.connected, l.events.Settings = true, true
	}
	loop.Wake(l.woken) // read the messages that were sent before the LISTEN took effect
	return nil
}

// Notified records a notification from PostgreSQL, and wakes a waiting call of Store.Receive.
func (l *MailListener) Notified(n *pgconn.Notification) {
	l.mu.Lock()
	defer l.mu.Unlock()
	l.store.note(&l.events, n)
	loop.Wake(l.woken)
}

// Disconnected records that the connection for notifications is lost. Without notifications, this balancer can't tell
// when a different balancer changes the shared settings. So until the next Listen, Store.Receive reports a change at
// each poll, to make this balancer read the settings again.
func (l *MailListener) Disconnected() {
	l.mu.Lock()
	defer l.mu.Unlock()
	l.connected, l.relisten = false, nil
}

// interrupt asks the owner of the connection to call Listen again, and wakes a waiting Store.Receive. The Store calls
// interrupt when it needs different NOTIFY channels, for example after taking over the tasks of a crashed balancer.
func (l *MailListener) interrupt() {
	l.mu.Lock()
	defer l.mu.Unlock()
	if l.relisten != nil {
		l.relisten()
	}
	loop.Wake(l.woken)
}

// receive implements Store.Receive.
func (l *MailListener) receive(ctx context.Context) (task.Inbox, error) {
	for polled := false; ; {
		in := l.takeEvents(polled)
		err := retryBroken(ctx, l.store.reads, func() (err error) {
			in.Messages, err = l.read(ctx)
			return err
		})
		hasNews := len(in.Messages) > 0 || in.Settings || in.Swapped
		if err != nil || hasNews {
			return in, err
		}
		select {
		case <-l.woken:
		case <-time.After(mailPoll):
			polled = true
		case <-ctx.Done():
			return in, ctx.Err()
		}
	}
}

func (l *MailListener) takeEvents(polled bool) task.Inbox {
	l.mu.Lock()
	defer l.mu.Unlock()
	in := l.events
	l.events = task.Inbox{}
	if polled && !l.connected {
		in.Settings = true
	}
	return in
}

func (l *MailListener) read(ctx context.Context) ([]task.Message, error) {
	s := l.store
	journals, _, err := s.journals()
	if err != nil {
		return nil, err
	}
	conn, err := s.reads.Acquire(ctx)
	if err != nil {
		return nil, err
	}
	defer conn.Release()
	ctx, cancel := context.WithTimeout(ctx, s.o.Lease)
	defer cancel()
	s.mailServer.Store(new(pgdial.ServerOf(conn.Conn().PgConn())))
	return s.readMail(ctx, conn.Conn(), journals)
}
