package postgres

import (
	"fmt"
	"path/filepath"
	"strings"
	"testing"

	"reparto/internal/core/task"
	"reparto/internal/host/secure/securetest"
	"reparto/internal/store/storetest"
	"reparto/internal/test/testkit"
	"reparto/internal/test/testkit/servers"
)

// TestStore_ServerBecomesAReader_LeavesItWithAllConnections: the old writer keeps its
// connections, and the name leads to it for a while longer.
func TestStore_ServerBecomesAReader_LeavesItWithAllConnections(t *testing.T) {
	testkit.Long(t)
	t.Parallel()
	old := servers.NewPostgres(t)
	name, url := relayed(t, old, old.URL("postgres"))
	s := open(t, url, "a")
	if _, err := s.Receive(t.Context()); err != nil { // the first call returns at once
		t.Fatal(err)
	}
	received := make(chan task.Inbox, 1)
	go func() {
		for t.Context().Err() == nil {
			if in, _ := s.Receive(t.Context()); len(in.Messages) > 0 {
				received <- in
				return
			}
		}
	}()
	defer closeStore(t, s) // before the new writer ends
	storetest.Want(t, s, "later", nil)
	next := old.Standby(t, "127.0.0.1:"+old.Port)
	next.Promote(t)
	old.Set(t, "default_transaction_read_only", "on")

	testkit.Eventually(t, "a beat fails", func() bool {
		_, err := s.Beat(t.Context())
		return err != nil
	})
	if r, err := s.Get(t.Context(), "later"); err == nil || !strings.Contains(err.Error(), "use the address of the primary") {
		t.Errorf("the reader's answer was believed: %v, %v", r, err)
	}
	if i, err := Inspect(t.Context(), url, ""); err != nil || !i.ReadOnly {
		t.Errorf("Inspect of the reader: %+v, %v", i, err)
	}
	both := strings.Replace(url, name.Address, name.Address+",127.0.0.1:"+next.Port, 1)
	if i, err := Inspect(t.Context(), both, ""); err != nil || i.ReadOnly {
		t.Errorf("Inspect of both servers: %+v, %v", i, err)
	}
	testkit.Eventually(t, "the reader has no connection of the store", func() bool {
		return old.Execute(t, "SELECT count(*) FROM pg_stat_activity WHERE application_name = 'reparto a'") == "0"
	})

	name.Redirect("127.0.0.1:" + next.Port)
	if _, err := s.Beat(t.Context()); err != nil {
		t.Fatal(err)
	}
	storetest.Write(t, s, storetest.New(storetest.Full("later", task.Queued)))
	storetest.Want(t, s, "later", storetest.Full("later", task.Queued))
	if err := s.Send(t.Context(), []task.Message{{Journal: s.own, Kind: 1}}); err != nil {
		t.Fatal(err)
	}
	testkit.Receive(t, "a message through the new writer", received)
}

func TestStore_PasswordAndCertificatesRotated_NewConnectionsUseThem(t *testing.T) {
	testkit.Long(t)
	p := servers.NewPostgres(t)
	dir := t.TempDir()
	// install lets the server write a file, which must belong to its user.
	install := func(name string, text []byte) {
		p.Execute(t, fmt.Sprintf("COPY (SELECT regexp_split_to_table('%s', '\n')) TO PROGRAM 'umask 77; cat > %s'", text, filepath.Join(p.Dir, "data", name)))
	}
	rotate := func(password string) {
		ca := securetest.NewCA(password)
		server := ca.Issue(securetest.Leaf{})
		install("server.crt", server.Cert)
		install("server.key", server.Key)
		install("ca.crt", ca.PEM)
		securetest.Write(dir, "ca.pem", ca.PEM)
		ca.Issue(securetest.Leaf{Name: "reparto", Client: true}).Write(dir, "client")
		securetest.Write(dir, "pgpass", []byte("*:*:*:reparto:"+password+"\n"))
		p.Execute(t, "ALTER ROLE reparto PASSWORD '"+password+"'", "SELECT pg_reload_conf()")
	}
	install("pg_hba.conf", []byte("local all all trust\nhostssl all all 127.0.0.1/32 scram-sha-256 clientcert=verify-full"))
	p.Execute(t, "ALTER SYSTEM SET ssl = on", "ALTER SYSTEM SET ssl_ca_file = 'ca.crt'")
	rotate("first")
	t.Setenv("PGPASSFILE", filepath.Join(dir, "pgpass"))
	url := strings.Replace(p.URL("postgres"), "disable", fmt.Sprintf("verify-full&sslrootcert=%[1]s/ca.pem&sslcert=%[1]s/client.pem&sslkey=%[1]s/client.key", dir), 1)
	testkit.Eventually(t, "the server has read its settings", func() bool {
		_, err := Inspect(t.Context(), url, "")
		return err == nil
	})
	s := open(t, url, "a")

	rotate("second")
	p.Execute(t, "SELECT pg_terminate_backend(pid) FROM pg_stat_activity WHERE application_name = 'reparto a'")
	testkit.Eventually(t, "the old connections have ended", func() bool {
		return p.Execute(t, "SELECT count(*) FROM pg_stat_activity WHERE application_name = 'reparto a'") == "0"
	})
	testkit.Eventually(t, "the store has connected again", func() bool {
		_, err := s.Beat(t.Context())
		return err == nil
	})
}
