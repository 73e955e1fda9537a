//go:build unix

package outbox

import (
	"context"
	"log/slog"
	"strings"
	"testing"
	"time"

	"github.com/jackc/pgx/v5"
	"github.com/jackc/pgx/v5/pgproto3"

	"reparto/internal/border/outbox"
)

func TestRelay_EmptyOutbox_PollsWithOnePreparedStatement(t *testing.T) {
	t.Parallel()
	s := newShop(t).inProcess()
	var messages strings.Builder
	s.db.PgConn().Frontend().Trace(&messages, pgproto3.TracerOptions{})
	ctx, stop := context.WithCancel(t.Context())
	defer stop()
	polls := 0
	lend := func(ctx context.Context, use func(context.Context, *pgx.Conn) error) error {
		polls++
		// Stop the relay after its third use of the connection, so that `messages` holds the traffic of one ordinary
		// poll. The first two uses send more: the first runs a full transaction, and the second prepares the poll's SQL
		// statement.
		if polls == 3 {
			defer stop()
		}
		messages.Reset()
		return use(ctx, s.db)
	}
	outbox.NewRelay(s.client, outbox.Options{Lend: lend, Poll: time.Second, Log: slog.New(slog.DiscardHandler)}).Run(ctx)
	last := messages.String()
	if strings.Count(last, "CommandComplete") != 1 || strings.Contains(last, "Parse") {
		t.Errorf("the messages of a poll are:\n%s", last)
	}
}
