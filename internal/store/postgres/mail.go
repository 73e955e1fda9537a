package postgres

import (
	"context"
	"fmt"
	"strings"

	"github.com/jackc/pgx/v5"
	"github.com/jackc/pgx/v5/pgconn"

	"reparto/internal/core/task"
	"reparto/internal/store/postgres/pgmail"
)

// A notification on the common channel contains its kind and the process that sent it.
const (
	notify = "SELECT pg_notify('" + pgmail.Channel + "', $1)"

	settingsChanged = "settings"
	swapAnnounced   = "swap"
)

func (s *Store) notification(kind string) string { return fmt.Sprint(kind, " ", s.holder) }

// hold records that this Store holds a journal, and makes Receive listen for its mail. The caller
// holds s.mu.
func (s *Store) hold(journal, epoch uint32) {
	s.held[journal] = epoch
	if s.stopListening != nil {
		s.stopListening()
	}
}

// Send stores messages for the holders of journals, and wakes them.
func (s *Store) Send(ctx context.Context, messages []task.Message) error {
	ctx, end, err := s.begin(ctx)
	if err != nil || len(messages) == 0 {
		return err
	}
	defer end()
	for len(messages) > 0 && err == nil {
		n, size := 0, 0
		for ; n < len(messages) && (n == 0 || size+len(messages[n].Body) <= mailBytes); n++ {
			size += len(messages[n].Body)
		}
		err, messages = s.reads.SendBatch(ctx, pgmail.Insert(messages[:n])).Close(), messages[n:]
	}
	return s.explain(ctx, "send messages", err)
}

// mailPage and mailBytes limit the messages that are sent together, and those of a journal
// that one Receive returns. A message may have the result of a task, and is returned even if
// it is longer.
const (
	mailPage  = 1000
	mailBytes = 16 << 20
)

// Receive returns the messages for the journals that this Store holds, the oldest first,
// until Done deletes them. If there are none, it waits for one or for another event.
//
// After a connection was lost, a change of a setting may have been missed: then it reports one.
// Only one goroutine may call Receive.
func (s *Store) Receive(ctx context.Context) (task.Inbox, error) {
	ctx, end, err := s.begin(ctx)
	if err != nil {
		return task.Inbox{}, err
	}
	defer end()
	var in task.Inbox // keeps the events of a try that was interrupted
	for {
		listening, stop := context.WithCancel(ctx)
		s.mu.Lock()
		s.stopListening = stop
		s.mu.Unlock()
		in, err = s.receive(listening, in)
		stopped := listening.Err() != nil && ctx.Err() == nil
		stop()
		if err == nil || !stopped {
			return in, s.explain(ctx, "receive messages", err)
		}
	}
}

func (s *Store) receive(ctx context.Context, in task.Inbox) (task.Inbox, error) {
	pooled, err := s.notifications.Acquire(ctx)
	if err != nil {
		return in, err
	}
	defer pooled.Release()
	conn := pooled.Conn()
	const listening = "listening"
	if known := conn.PgConn().CustomData(); known[listening] == nil {
		known[listening] = true
		in.Settings = true
	}
	expired, cancel := context.WithCancel(ctx)
	cancel()
	for {
		// Those that arrived during queries are buffered. While mail keeps coming, the wait below
		// is never reached.
		for n, err := conn.WaitForNotification(expired); err == nil; n, err = conn.WaitForNotification(expired) {
			s.note(&in, n)
		}
		if in.Messages, err = s.mail(ctx, conn); err != nil {
			return in, err
		}
		if len(in.Messages) > 0 || in.Settings || in.Swapped {
			return in, nil
		}
		// Look from time to time, which also finds out whether the connection works.
		wait, cancel := context.WithTimeout(ctx, s.o.Lease)
		n, err := conn.WaitForNotification(wait)
		cancel()
		switch {
		case err == nil:
			s.note(&in, n)
		case ctx.Err() != nil || conn.IsClosed():
			return in, err
		}
	}
}

// note adds what a notification of another balancer reports to in.
func (s *Store) note(in *task.Inbox, n *pgconn.Notification) {
	if kind, sender, _ := strings.Cut(n.Payload, " "); sender != fmt.Sprint(s.holder) {
		in.Settings = in.Settings || kind == settingsChanged
		in.Swapped = in.Swapped || kind == swapAnnounced
	}
}

// selectMail limits each journal by itself, since the messages of one whose tasks are being
// loaded must wait.
const selectMail = `SELECT id, journal, kind, body FROM (
	SELECT id, journal, kind, body, row_number() OVER w AS n, sum(octet_length(body)) OVER w - octet_length(body) AS before
	FROM reparto.mail WHERE journal = ANY($1) WINDOW w AS (PARTITION BY journal ORDER BY id)) m
WHERE n <= $2 AND before < $3 ORDER BY id`

// mail reads the messages of the held journals.
func (s *Store) mail(ctx context.Context, conn *pgx.Conn) (messages []task.Message, err error) {
	journals, _, err := s.journals()
	if err != nil {
		return nil, err
	}
	ctx, cancel := context.WithTimeout(ctx, s.o.Lease)
	defer cancel()
	if err := pgmail.Listen(ctx, conn, journals); err != nil {
		return nil, err
	}
	rows, err := conn.Query(ctx, selectMail, journals, mailPage, mailBytes)
	if err != nil {
		return nil, err
	}
	return pgx.CollectRows(rows, func(row pgx.CollectableRow) (m task.Message, err error) {
		var kind int16
		err = row.Scan(&m.ID, &m.Journal, &kind, &m.Body)
		m.Kind = task.MessageKind(kind)
		return m, err
	})
}

// Done deletes handled messages.
func (s *Store) Done(ctx context.Context, ids []uint64) error {
	ctx, end, err := s.begin(ctx)
	if err != nil || len(ids) == 0 {
		return err
	}
	defer end()
	numbers := make([]int64, len(ids))
	for i, id := range ids {
		numbers[i] = int64(id)
	}
	_, err = s.reads.Exec(ctx, "DELETE FROM reparto.mail WHERE id = ANY($1)", numbers)
	return s.explain(ctx, "delete messages", err)
}
