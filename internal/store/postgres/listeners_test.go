package postgres

import (
	"bytes"
	"fmt"
	"testing"
	"time"

	"reparto/internal/test/testkit"
)

func TestConnectLink_Key_IsOnePerDatabase(t *testing.T) {
	t.Parallel()
	keyOf := func(s *Store) []byte {
		conn, key, err := s.ConnectLink(t.Context())
		check(t, err)
		check(t, conn.Close(t.Context()))
		return key
	}
	url := database(t)
	a, b := open(t, url, "a"), open(t, url, "b")
	first := keyOf(a)
	execute(t, url, "UPDATE reparto.meta SET link_key = NULL")
	second := keyOf(a)
	if len(first) != 32 || bytes.Equal(first, second) || !bytes.Equal(second, keyOf(b)) {
		t.Errorf("the keys are %x, and then %x and %x", first, second, keyOf(b))
	}
}

func TestListener_DoesNotRead_IsEndedUnlessItIsTheApplications(t *testing.T) {
	testkit.Long(t)
	t.Parallel()
	_, url := asLimitedRole(t, "assumed", 0) // this role can neither see nor end the sessions of the login
	s, err := Open(t.Context(), url+"&role=assumed", Options{Node: "a", Migrate: true, Lease: 3 * time.Second})
	check(t, err)
	defer closeStore(t, s)
	frozen, _, err := s.ConnectLink(t.Context())
	check(t, err)
	defer frozen.Close(t.Context())
	application, observer := session(t, url), session(t, url)
	_, err = application.Exec(t.Context(), "LISTEN flood")
	check(t, err)
	_, err = frozen.Exec(t.Context(), "SET tcp_user_timeout = 0; LISTEN flood") // as behind a proxy
	check(t, err)
	execute(t, url, "SELECT count(pg_notify('flood', i || repeat('x', 7000))) FROM generate_series(1, 3000) i")
	exists := func(pid uint32) bool {
		return ask(t, observer, fmt.Sprint("SELECT count(*) FROM pg_stat_activity WHERE pid = ", pid)) == "1"
	}
	testkit.Eventually(t, "the frozen session has ended", func() bool { return !exists(frozen.PgConn().PID()) })
	if !exists(application.PgConn().PID()) {
		t.Error("the application's own listener was ended too")
	}
}
