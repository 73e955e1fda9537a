package main

import (
	"context"
	"fmt"
	"os"
	"path/filepath"
)

// engine is a system that saves the steps of a run.
type engine struct {
	name    string
	driver  string // in drivers/runs
	syncing string
	start   starter
}

var engines = []engine{
	{"Reparto", "reparto", "always", (*stage).balancer},
	{"Reparto on PostgreSQL", "reparto", "always", cluster(1)},
	{"DBOS on PostgreSQL", "dbos", "always", (*stage).postgres},
	{"Restate", "restate", "always", (*stage).restate},
	{"Temporal, development server", "temporal", "always (SQLite, WAL, `synchronous=full`)", (*stage).temporal},
}

func (s *stage) temporal(ctx context.Context) error {
	_, port, err := s.newAddress()
	if err != nil {
		return err
	}
	return s.serve(ctx, []string{"TEMPORAL_VERSION_CHECK_DISABLED=1"}, condaProgram("temporal"), "server", "start-dev",
		"--headless", "--ip", "127.0.0.1", "--port", port, "--db-filename", "temporal.db", "--log-level", "error",
		"--sqlite-pragma", "journal_mode=wal", "--sqlite-pragma", "synchronous=full")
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

func (s *stage) restate(ctx context.Context) error {
	for range 3 {
		if _, _, err := s.newAddress(); err != nil {
			return err
		}
	}
	file := filepath.Join(s.dir, "restate.toml")
	if err := os.WriteFile(file, fmt.Appendf(nil, restateConfig, s.addresses[0], s.addresses[1], s.addresses[2]), 0o600); err != nil {
		return err
	}
	// Its client for Lambda must not look for a cloud's metadata service.
	if err := s.serve(ctx, []string{"AWS_EC2_METADATA_DISABLED=true"}, restateProgram(), "--config-file", file); err != nil {
		return err
	}
	return dialled(ctx, s.addresses[1])
}
