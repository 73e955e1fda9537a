package postgres

import (
	"context"
	"errors"
	"fmt"
	"testing"
	"time"

	"github.com/jackc/pgx/v5"

	"reparto/internal/core/task"
	"reparto/internal/store/storetest"
	"reparto/internal/test/testkit"
)

// received returns what wakes Receive next.
func received(t testing.TB, s *Store) task.Inbox {
	t.Helper()
	in, err := s.Receive(t.Context())
	if err != nil {
		t.Fatal(err)
	}
	return in
}

func wantMessages(t testing.TB, s *Store, bodies ...string) (ids []uint64) {
	t.Helper()
	in := received(t, s)
	var got []string
	for _, m := range in.Messages {
		ids, got = append(ids, m.ID), append(got, string(m.Body))
	}
	if len(got) != len(bodies) {
		t.Fatalf("got %q, want %q", got, bodies)
	}
	for i := range got {
		if got[i] != bodies[i] {
			t.Errorf("got %q, want %q", got, bodies)
		}
	}
	return ids
}

func TestReceive_MessageForAHeldJournal_ReturnsItUntilDone(t *testing.T) {
	t.Parallel()
	url := database(t)
	a, b := open(t, url, "a"), open(t, url, "b")
	for _, s := range []*Store{a, b} {
		if in := received(t, s); !in.Settings {
			t.Errorf("the first call returns %+v, but events may have been missed", in)
		}
	}
	waits := make(chan task.Inbox)
	go func() { waits <- received(t, b) }()
	message := func(journal uint32, body string) task.Message {
		return task.Message{Journal: journal, Kind: 7, Body: []byte(body)}
	}
	if err := a.Send(t.Context(), []task.Message{message(b.own, "1"), message(a.own, "own"), message(99, "no journal"), message(b.own, "2\x00\xff")}); err != nil {
		t.Fatal(err)
	}
	if in := <-waits; len(in.Messages) != 2 || in.Messages[0].Journal != b.own || in.Messages[0].Kind != 7 {
		t.Errorf("got %+v", in)
	}
	ids := wantMessages(t, b, "1", "2\x00\xff")
	if err := b.Done(t.Context(), ids[:1]); err != nil {
		t.Fatal(err)
	}
	wantMessages(t, b, "2\x00\xff")

	// Mail goes to the balancer that holds the journal now.
	adopt(t, a, journalOf(t, b, a))
	wantMessages(t, a, "own", "2\x00\xff")
	if _, err := b.Write(t.Context(), nil); !errors.Is(err, task.ErrFenced) {
		t.Fatal(err)
	}
	if _, err := b.Receive(t.Context()); !errors.Is(err, task.ErrFenced) {
		t.Errorf("the former holder receives mail: %v", err)
	}
	if n := count(t, a, "mail"); n != 2 {
		t.Errorf("%d messages are stored", n)
	}
}

// TestReceive_ManyOrLargeMessages_ReturnsSomeOfEachJournal: results of up to thousands of
// workers may wait for a journal that is being adopted.
func TestReceive_ManyOrLargeMessages_ReturnsSomeOfEachJournal(t *testing.T) {
	testkit.Long(t)
	t.Parallel()
	url := database(t)
	a, b := open(t, url, "a"), open(t, url, "b")
	adopt(t, a, journalOf(t, b, a))
	received(t, a)
	large := make([]byte, mailBytes/4)
	var messages []task.Message
	for range 6 {
		messages = append(messages, task.Message{Journal: b.own, Body: large})
	}
	messages = append(messages, task.Message{Journal: a.own, Body: large})
	if err := a.Send(t.Context(), messages); err != nil {
		t.Fatal(err)
	}
	in := received(t, a)
	if n := len(in.Messages); n != 5 || in.Messages[n-1].Journal != a.own {
		t.Fatalf("%d large messages, want 4 of one journal and 1 of the other", n)
	}
	execute(t, url, "DELETE FROM reparto.mail")
	messages = nil
	for range mailPage + 1 {
		messages = append(messages, task.Message{Journal: b.own})
	}
	messages = append(messages, task.Message{Journal: a.own})
	if err := a.Send(t.Context(), messages); err != nil {
		t.Fatal(err)
	}
	in = received(t, a)
	if n := len(in.Messages); n != mailPage+1 || in.Messages[n-1].Journal != a.own {
		t.Errorf("%d messages, want %d of one journal and 1 of the other", n, mailPage)
	}
}

func TestReceive_SettingChanged_WakesTheOthers(t *testing.T) {
	url := database(t)
	a, b := open(t, url, "a"), open(t, url, "b")
	received(t, a)
	received(t, b)
	storetest.Write(t, a, storetest.Pause("f"))
	if in := received(t, b); !in.Settings {
		t.Errorf("the other balancer receives %+v", in)
	}
	storetest.Write(t, a, task.Change{Swap: &task.Swap{Kind: task.Schedule, Name: "s", To: []byte("1"), Announce: true}})
	if in := received(t, b); in.Settings || !in.Swapped {
		t.Errorf("after a swap, the other balancer receives %+v", in)
	}
	ctx, cancel := context.WithTimeout(t.Context(), 100*time.Millisecond)
	defer cancel()
	if in, err := a.Receive(ctx); !errors.Is(err, context.DeadlineExceeded) {
		t.Errorf("the balancer that wrote the setting receives %+v, error %v", in, err)
	}
}

func TestReceive_ConnectionLost_ReportsThatEventsMayBeMissed(t *testing.T) {
	t.Parallel()
	url := database(t)
	a, b := open(t, url, "a"), open(t, url, "b")
	received(t, a)
	lost := make(chan error)
	go func() {
		_, err := a.Receive(t.Context())
		lost <- err
	}()
	const listeners = "FROM pg_stat_activity WHERE datname = current_database() AND query LIKE 'SELECT id, journal, kind, body%'"
	for n := 0; n == 0; {
		if err := b.reads.QueryRow(t.Context(), "SELECT count(pg_terminate_backend(pid)) "+listeners).Scan(&n); err != nil {
			t.Fatal(err)
		}
	}
	if err := <-lost; err == nil {
		t.Error("the call did not fail")
	}
	if in := received(t, a); !in.Settings {
		t.Errorf("the next call returns %+v", in)
	}
}

// listener returns a connection that listens to a channel.
func listener(t *testing.T, url, name string) *pgx.Conn {
	t.Helper()
	conn, err := pgx.Connect(t.Context(), url)
	if err == nil {
		t.Cleanup(func() { _ = conn.Close(context.WithoutCancel(t.Context())) })
		_, err = conn.Exec(t.Context(), "LISTEN "+name)
	}
	if err != nil {
		t.Fatal(err)
	}
	return conn
}

// notifications counts those that a listener has got so far.
func notifications(t *testing.T, conn *pgx.Conn, name string) (n int) {
	t.Helper()
	if _, err := conn.Exec(t.Context(), "NOTIFY "+name+", 'end'"); err != nil {
		t.Fatal(err)
	}
	for ; ; n++ {
		got, err := conn.WaitForNotification(t.Context())
		if err != nil {
			t.Fatal(err)
		}
		if got.Payload == "end" {
			return n
		}
	}
}

func TestSend_Message_WakesOnlyItsReceiver(t *testing.T) {
	t.Parallel()
	url := database(t)
	a, b, c := open(t, url, "a"), open(t, url, "b"), open(t, url, "c")
	names := []string{commonChannel, fmt.Sprint(commonChannel, "_", b.own), fmt.Sprint(commonChannel, "_", c.own)}
	var listeners []*pgx.Conn
	for _, name := range names {
		listeners = append(listeners, listener(t, url, name))
	}
	wantWoken := func(want ...int) {
		t.Helper()
		if err := a.Send(t.Context(), []task.Message{{Journal: b.own}, {Journal: b.own}}); err != nil {
			t.Fatal(err)
		}
		for i, name := range names {
			if n := notifications(t, listeners[i], name); n != want[i] {
				t.Errorf("%d notifications on %s, want %d", n, name, want[i])
			}
		}
	}
	wantWoken(0, 1, 0)
}

func TestReceive_JournalIsAdoptedMeanwhile_ListensToItToo(t *testing.T) {
	url := database(t)
	b := open(t, url, "b")
	a, err := Open(t.Context(), url, Options{Node: "a", Lease: time.Hour}) // so that it never looks by itself
	if err != nil {
		t.Fatal(err)
	}
	defer func() { _ = a.Close(time.Second) }()
	received(t, a)
	for i := range 2 {
		got := make(chan []task.Message)
		go func() {
			var in task.Inbox
			for err := error(nil); len(in.Messages) == 0 && err == nil; {
				in, err = a.Receive(t.Context())
			}
			got <- in.Messages
		}()
		if i == 0 {
			adopt(t, a, journalOf(t, b, a))
		}
		if err := a.Send(t.Context(), []task.Message{{Journal: b.own}}); err != nil {
			t.Fatal(err)
		}
		if messages := <-got; len(messages) != 1 || a.Done(t.Context(), []uint64{messages[0].ID}) != nil {
			t.Fatalf("got %v", messages)
		}
	}
}
