package main

import (
	"context"
	"errors"
	"fmt"
	"net"
	"os"
	"path/filepath"
	"slices"
	"syscall"
	"time"

	"github.com/jackc/pgx/v5"

	"reparto/internal/test/testkit/freeport"
	"reparto/internal/test/testkit/servers"
)

// stage holds what runs for one trial. Servers start without data, and listen on loopback.
type stage struct {
	dir       string
	addresses []string // of the servers, for clients and workers
	server    *process // the last that was started
	database  *servers.Postgres
	sources   []string // of the gRPC servers that fronts share
	cleanups  []func()
}

// starter starts the servers of a system.
type starter func(*stage, context.Context) error

// onStage runs a trial, and ends all that it has started. waits extends its time limit.
func onStage(ctx context.Context, try trial, waits time.Duration) (cells, error) {
	dir, err := os.MkdirTemp("", "reparto-peers-")
	if err != nil {
		return nil, err
	}
	ctx, cancel := context.WithTimeout(ctx, 2*silence+waits)
	defer cancel()
	s := &stage{dir: dir}
	measured, err := try(ctx, s)
	for _, cleanup := range slices.Backward(s.cleanups) {
		cleanup()
	}
	return measured, errors.Join(err, os.RemoveAll(dir))
}

func (s *stage) onEnd(cleanup func()) { s.cleanups = append(s.cleanups, cleanup) }

// newAddress adds a free address to the stage's.
func (s *stage) newAddress() (address, port string, err error) {
	if address, err = freeport.Find(); err != nil {
		return "", "", err
	}
	s.addresses = append(s.addresses, address)
	_, port, err = net.SplitHostPort(address)
	return address, port, err
}

// serve starts a server, and waits until it listens at the newest address.
func (s *stage) serve(ctx context.Context, env []string, program string, args ...string) (err error) {
	syscall.Sync() // so that the disk is not busy with what the previous system has left
	if s.server, err = spawn(s.dir, env, program, args...); err != nil {
		return err
	}
	s.onEnd(s.server.end)
	return dialled(ctx, s.addresses[len(s.addresses)-1])
}

// postgres starts a server that syncs each commit, as PostgreSQL does by default.
func (s *stage) postgres(ctx context.Context) (err error) {
	if s.database, err = servers.StartPostgres(); err != nil {
		return err
	}
	s.onEnd(func() { _ = s.database.Close() })
	syscall.Sync()
	s.addresses = []string{s.databaseURL()}
	conn, err := pgx.Connect(ctx, s.databaseURL())
	if err != nil {
		return err
	}
	_, set := conn.Exec(ctx, "ALTER SYSTEM SET fsync = on")
	_, reloaded := conn.Exec(ctx, "SELECT pg_reload_conf()")
	return errors.Join(set, reloaded, conn.Close(ctx))
}

func (s *stage) databaseURL() string { return s.database.URL("postgres") }

// balancer starts a balancer on the stage's database, or else with the file store.
func (s *stage) balancer(ctx context.Context) error {
	address, port, err := s.newAddress()
	if err != nil {
		return err
	}
	flags := []string{"--store", "file:" + filepath.Join(s.dir, "data")}
	if s.database != nil {
		flags = []string{"--store", s.databaseURL(), "--node", "n" + port}
	}
	return s.serve(ctx, nil, balancerProgram(), append(flags, "--grpc", address, "--http=", "--legacy-clients=", "--legacy-workers=")...)
}

// webBalancer starts a balancer without a disk, and returns the addresses of its gRPC port and its HTTP port.
func (s *stage) webBalancer(ctx context.Context, flags ...string) (rpc, web string, err error) {
	return s.webBalancerOf(ctx, balancerProgram(), flags...)
}

// webBalancerOf is webBalancer with the path of a balancer.
func (s *stage) webBalancerOf(ctx context.Context, program string, flags ...string) (rpc, web string, err error) {
	if rpc, _, err = s.newAddress(); err != nil {
		return "", "", err
	}
	if web, _, err = s.newAddress(); err != nil {
		return "", "", err
	}
	placement := []string{"--store", "memory:", "--grpc", rpc, "--http", web, "--legacy-clients=", "--legacy-workers="}
	return rpc, web, s.serve(ctx, nil, program, append(placement, flags...)...)
}

// cluster returns a starter of balancers that share a PostgreSQL.
func cluster(balancers int) starter {
	return func(s *stage, ctx context.Context) error {
		err := s.postgres(ctx)
		for s.addresses = nil; err == nil && len(s.addresses) < balancers; {
			err = s.balancer(ctx)
		}
		return err
	}
}

// natsServer returns a starter of nats-server with a few lines of configuration.
func natsServer(conf string) starter {
	return func(s *stage, ctx context.Context) error {
		address, _, err := s.newAddress()
		if err != nil {
			return err
		}
		file := filepath.Join(s.dir, "nats.conf")
		if err := os.WriteFile(file, fmt.Appendf(nil, "listen: %q\n%s\n", address, conf), 0o600); err != nil {
			return err
		}
		return s.serve(ctx, nil, cached("nats-server"), "-c", file)
	}
}

func (s *stage) gearmand(ctx context.Context) error {
	_, port, err := s.newAddress()
	if err != nil {
		return err
	}
	return s.serve(ctx, nil, "/usr/sbin/gearmand", "--listen", "127.0.0.1", "--port", port, "--threads", "0", "--backlog", "1024",
		"--log-file", "stderr", "--pid-file", filepath.Join(s.dir, "pid"))
}

func (s *stage) redis(ctx context.Context) error {
	_, port, err := s.newAddress()
	if err != nil {
		return err
	}
	return s.serve(ctx, nil, "redis-server", "--bind", "127.0.0.1", "--port", port, "--save", "", "--appendonly", "yes", "--appendfsync", "everysec")
}
