package main

import (
	"context"
	"fmt"
	"net"
	"os"
	"path/filepath"

	"reparto/internal/test/testkit/freeport"
	"reparto/internal/test/testkit/servers"
)

// engine is a system that saves the steps of a run.
type engine struct {
	name    string
	driver  string // in drivers/runs
	syncing string
	start   func(s *engineServers, ctx context.Context, dir string) error
}

const eachCommit = "each commit (`fsync`, `synchronous_commit`)"

var engines = []engine{
	{"Reparto", "reparto", eachWrite, (*engineServers).reparto},
	{"Reparto on PostgreSQL", "reparto", eachCommit, (*engineServers).repartoOnPostgres},
	{"DBOS on PostgreSQL", "dbos", eachCommit, (*engineServers).postgres},
	{"Restate", "restate", "each write to its log, its default", (*engineServers).restate},
	{"Temporal, development server", "temporal", "each commit (SQLite, WAL, `synchronous=full`)", (*engineServers).temporal},
}

// engineServers holds what runs for one measurement. Call stop also if a start fails.
type engineServers struct {
	database  *servers.Postgres
	server    *process
	addresses []string // for the driver
}

func (s *engineServers) stop() {
	if s.server != nil && s.server.cmd.Process != nil {
		_ = s.server.cmd.Process.Kill() // it would wait for unfinished runs
	}
	s.server.end()
	stopPostgres(s.database)
}

func (s *engineServers) postgres(ctx context.Context, _ string) (err error) {
	if s.database, err = startPostgres(ctx); err != nil {
		return err
	}
	s.addresses = []string{s.database.URL("postgres")}
	return nil
}

func (s *engineServers) reparto(ctx context.Context, dir string) error {
	flags := []string{"--http", ""}
	if s.database != nil {
		flags = append(flags, "--store", s.database.URL("postgres"))
	}
	b, err := startBalancer(ctx, dir, flags...)
	s.server, s.addresses = b.process, []string{b.clients}
	return err
}

func (s *engineServers) repartoOnPostgres(ctx context.Context, dir string) error {
	if err := s.postgres(ctx, dir); err != nil {
		return err
	}
	return s.reparto(ctx, dir)
}

func (s *engineServers) temporal(ctx context.Context, dir string) error {
	if err := s.findAddresses(1); err != nil {
		return err
	}
	host, port, err := net.SplitHostPort(s.addresses[0])
	if err != nil {
		return err
	}
	s.server, err = spawn(dir, []string{"TEMPORAL_VERSION_CHECK_DISABLED=1"}, condaProgram("temporal"), "server", "start-dev",
		"--headless", "--ip", host, "--port", port, "--db-filename", "temporal.db", "--log-level", "error",
		"--sqlite-pragma", "journal_mode=wal", "--sqlite-pragma", "synchronous=full")
	if err != nil {
		return err
	}
	return dialled(ctx, s.addresses[0])
}

const restateConfig = `disable-telemetry = true
log-filter = "error"
listen-mode = "tcp"
bind-ip = "127.0.0.1"
advertised-host = "127.0.0.1"
ingress.bind-address = %q
admin.bind-address = %q
bind-address = %q
`

func (s *engineServers) restate(ctx context.Context, dir string) (err error) {
	if err := s.findAddresses(3); err != nil {
		return err
	}
	file := filepath.Join(dir, "restate.toml")
	if err := os.WriteFile(file, fmt.Appendf(nil, restateConfig, s.addresses[0], s.addresses[1], s.addresses[2]), 0o600); err != nil {
		return err
	}
	// Its client for Lambda must not look for a cloud's metadata service.
	if s.server, err = spawn(dir, []string{"AWS_EC2_METADATA_DISABLED=true"}, restateProgram(), "--config-file", file); err != nil {
		return err
	}
	return dialled(ctx, s.addresses[1])
}

func (s *engineServers) findAddresses(n int) error {
	for range n {
		address, err := freeport.Find()
		if err != nil {
			return err
		}
		s.addresses = append(s.addresses, address)
	}
	return nil
}
