package servers

import (
	"errors"
	"fmt"
	"net"
	"os/exec"
	"strings"
)

// Standby starts a server that copies this one and follows its changes, and stops it when
// the test ends. It connects to address, which is that of the primary or of a Relay to it.
//
//	standby := primary.Standby(t, "127.0.0.1:"+primary.Port)
//	primary.Kill(t)
//	standby.Promote(t)
func (p *Postgres) Standby(t T, address string) *Postgres {
	t.Helper()
	host, port, err := net.SplitHostPort(address)
	if err != nil {
		t.Fatalf("%v", err)
	}
	return newPostgres(t, func(standby *Postgres) error {
		return standby.run("pg_basebackup", "-h", host, "-p", port, "-U", "reparto", "-D", standby.data(),
			"--write-recovery-conf", "--checkpoint=fast", "--no-sync")
	})
}

// Promote makes a standby accept writes.
func (p *Postgres) Promote(t T) {
	t.Helper()
	if err := p.run("pg_ctl", "promote", "-w", "-t", "120", "-D", p.data()); err != nil {
		t.Fatalf("%v", err)
	}
}

// Execute runs statements as a superuser in the database postgres, each in a transaction of
// its own, and returns what the last one returns: one line for each row.
func (p *Postgres) Execute(t T, statements ...string) string {
	t.Helper()
	args := []string{"-h", p.Dir, "-p", p.Port, "-U", "reparto", "-d", "postgres", "-X", "-q", "-A", "-t", "-v", "ON_ERROR_STOP=1"}
	for _, s := range statements {
		args = append(args, "-c", s)
	}
	out, err := p.command("psql", args...).Output()
	if failed, ok := errors.AsType[*exec.ExitError](err); ok {
		err = errors.New(string(failed.Stderr))
	}
	if err != nil {
		t.Fatalf("%s: %v", strings.Join(statements, "; "), err)
	}
	return strings.TrimSpace(string(out))
}

// Set changes a setting of the server, which must not need a restart.
func (p *Postgres) Set(t T, name, value string) {
	t.Helper()
	p.Execute(t, fmt.Sprintf("ALTER SYSTEM SET %s = %s", name, value), "SELECT pg_reload_conf()")
}
