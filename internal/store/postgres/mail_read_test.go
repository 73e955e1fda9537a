package postgres

import (
	"fmt"
	"math/rand/v2"
	"slices"
	"testing"

	"github.com/jackc/pgx/v5"

	"reparto/internal/core/task"
)

func check(t testing.TB, err error) {
	t.Helper()
	if err != nil {
		t.Fatal(err)
	}
}

// run executes statements in a session beside the stores.
func run(t testing.TB, conn *pgx.Conn, sql string) {
	t.Helper()
	if _, err := conn.Exec(t.Context(), sql); err != nil {
		t.Fatalf("%s: %v", sql, err)
	}
}

// Senders commit in another order than they have begun, and send no notification. The receiver leaves some
// messages for later.
func TestMail_SendersOverlap_EachLookFindsAllMessages(t *testing.T) {
	t.Parallel()
	url := database(t)
	s, observer := open(t, url, "a"), session(t, url)
	receiver, err := s.notifications.Acquire(t.Context())
	check(t, err)
	defer receiver.Release()
	senders := []*pgx.Conn{session(t, url), session(t, url), session(t, url)}
	insert := fmt.Sprintf("INSERT INTO reparto.mail (journal, kind, body) VALUES (%d, 0, '')", s.own)
	random, seen := rand.New(rand.NewPCG(1, 2)), 0
	for range 150 {
		sender := senders[random.IntN(len(senders))]
		switch {
		case sender.PgConn().TxStatus() == 'I':
			run(t, sender, "BEGIN; "+insert)
		case random.IntN(3) == 0:
			run(t, sender, insert)
		default:
			run(t, sender, "COMMIT")
		}
		messages, err := s.mail(t.Context(), receiver.Conn())
		check(t, err)
		var got, done []uint64
		for _, m := range messages {
			if got = append(got, m.ID); random.IntN(2) == 0 {
				done = append(done, m.ID)
			}
		}
		want := ask(t, observer, "SELECT string_agg(id::text, ' ' ORDER BY id) FROM reparto.mail")
		if fmt.Sprint(got) != "["+want+"]" {
			t.Fatalf("got the messages %v, want %s", got, want)
		}
		check(t, s.Done(t.Context(), done))
		seen += len(done)
	}
	if seen < 50 {
		t.Errorf("only %d messages were handled", seen)
	}
}

func TestReceive_MoreThanAPage_ReturnsTheRestNext(t *testing.T) {
	t.Parallel()
	s := open(t, database(t), "a")
	for _, n := range []int{mailPage + 1, mailPage, 1} {
		check(t, s.Send(t.Context(), slices.Repeat([]task.Message{{Journal: s.own}}, n)))
	}
	for _, n := range []int{mailPage, mailPage, 2} {
		check(t, s.Done(t.Context(), wantMessages(t, s, make([]string, n)...)))
	}
}

func TestDeleteStrayMail_JournalsAreGone_DeletesOnlyTheirMessages(t *testing.T) {
	t.Parallel()
	url := database(t)
	s, conn := open(t, url, "a"), session(t, url)
	open(t, url, "b")
	open(t, url, "c")
	run(t, conn, "INSERT INTO reparto.mail (journal, kind, body) SELECT generate_series(1, 6), 0, ''")
	run(t, conn, fmt.Sprint("DELETE FROM reparto.journal WHERE id = ", s.own+1))
	check(t, s.deleteStrayMail(t.Context()))
	left := ask(t, conn, "SELECT string_agg(journal::text, ' ' ORDER BY journal) FROM reparto.mail")
	if want := fmt.Sprint(s.own, s.own+2); left != want {
		t.Errorf("the journals %s have messages, want %s", left, want)
	}
}
