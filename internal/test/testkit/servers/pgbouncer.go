package servers

import (
	"context"
	"fmt"
	"net"
	"os"
	"os/exec"
	"path/filepath"
	"strings"
	"time"

	"reparto/internal/test/testkit/freeport"
)

// Pooler starts a PgBouncer in front of the server until the test ends, and returns its address.
// mode is session or transaction. It admits the user reparto, and the given roles.
func (p *Postgres) Pooler(t T, mode string, roles ...string) (address string) {
	t.Helper()
	program, err := exec.LookPath("pgbouncer")
	if err != nil {
		missing(t, "pgbouncer")
	}
	dir, err := os.MkdirTemp(p.Dir, "pooler-") // the server's user, which runs PgBouncer too, can reach it
	if err == nil {
		t.Cleanup(func() { _ = os.RemoveAll(dir) })
		address, err = p.configurePooler(dir, mode, roles)
	}
	if err != nil {
		t.Fatalf("configure PgBouncer: %v", err)
	}
	args := append(append([]string{}, p.as...), program, filepath.Join(dir, "config")) // it refuses to run as root
	ctx, stop := context.WithTimeout(context.Background(), time.Hour)
	cmd := exec.CommandContext(ctx, args[0], args[1:]...)
	cmd.Dir = dir
	err = cmd.Start()
	t.Cleanup(func() { stop(); _ = cmd.Wait() })
	for giveUp := time.Now().Add(time.Minute); err == nil; time.Sleep(10 * time.Millisecond) {
		conn, refused := new(net.Dialer).DialContext(ctx, "tcp", address)
		if refused == nil {
			_ = conn.Close()
			return address
		}
		if time.Now().After(giveUp) {
			err = refused
		}
	}
	t.Fatalf("start PgBouncer: %v", err)
	return ""
}

func (p *Postgres) configurePooler(dir, mode string, roles []string) (address string, err error) {
	if address, err = freeport.Find(); err != nil {
		return "", err
	}
	_, port, _ := strings.Cut(address, ":")
	users := filepath.Join(dir, "users")
	var logins strings.Builder
	for _, role := range append([]string{"reparto"}, roles...) {
		fmt.Fprintf(&logins, "%q \"\"\n", role)
	}
	for name, text := range map[string]string{
		users: logins.String(),
		filepath.Join(dir, "config"): fmt.Sprintf("[databases]\n* = host=127.0.0.1 port=%s\n[pgbouncer]\nlisten_addr = 127.0.0.1\nlisten_port = %s\n"+
			"unix_socket_dir =\nauth_type = trust\nauth_file = %s\npool_mode = %s\n", p.Port, port, users, mode),
	} {
		if err := os.WriteFile(name, []byte(text), 0o644); err != nil {
			return "", err
		}
	}
	return address, os.Chmod(dir, 0o755)
}
