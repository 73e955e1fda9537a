package main

import (
	"context"
	"fmt"
	"os"
	"path/filepath"
	"strconv"
	"strings"
	"syscall"

	"reparto/client"
	"reparto/client/admin"
)

// grpcFront is what stands between stubs and the workerProcesses that run echoService.
type grpcFront struct {
	addresses []string // callers have one connection to each
	pids      []string // of the processes that only pass calls on
}

type grpcFrontStarter func(context.Context, *stage) (grpcFront, error)

// grpcSources returns the addresses of the servers that all fronts of the stage share. The first call starts them.
func (s *stage) grpcSources() ([]string, error) {
	for len(s.sources) < workerProcesses {
		address, err := s.source("grpc-source")
		if err != nil {
			return nil, err
		}
		s.sources = append(s.sources, address)
	}
	return s.sources, nil
}

func noGRPCFront(_ context.Context, s *stage) (grpcFront, error) {
	sources, err := s.grpcSources()
	return grpcFront{addresses: sources}, err
}

// proxy describes how to run a proxy. Its configuration is a format with the proxy's address, and the servers.
type proxy struct {
	file, configuration string
	server              string // the format of one server, with its number and its address
	command             []string
}

func (p proxy) start(ctx context.Context, s *stage) (grpcFront, error) {
	sources, err := s.grpcSources()
	if err != nil {
		return grpcFront{}, err
	}
	var servers strings.Builder
	for i, source := range sources {
		fmt.Fprintf(&servers, p.server, i, source)
	}
	address, _, err := s.newAddress()
	if err != nil {
		return grpcFront{}, err
	}
	err = os.WriteFile(filepath.Join(s.dir, p.file), fmt.Appendf(nil, p.configuration, address, &servers), 0o600)
	if err != nil {
		return grpcFront{}, err
	}
	if err := s.serve(ctx, nil, p.command[0], p.command[1:]...); err != nil {
		return grpcFront{}, err
	}
	return grpcFront{[]string{address}, []string{s.serverPID()}}, nil
}

// haproxyUnary leaves tune.bufsize and tune.h2.initial-window-size alone, since HAProxy 2.6 fails large calls with
// larger values.
const haproxyUnary = `
  maxconn 1000
  tune.h2.max-concurrent-streams 2000
defaults
  mode http
  timeout connect 5s
  timeout client 50s
  timeout server 50s
listen pool
  bind %s proto h2
  balance roundrobin
  http-reuse always
%s`

func haproxyGRPC(threads int) grpcFrontStarter {
	file := fmt.Sprintf("haproxy-%d.cfg", threads)
	return proxy{
		file: file, configuration: "global\n  nbthread " + strconv.Itoa(threads) + haproxyUnary,
		server:  "  server w%d %s proto h2\n",
		command: []string{haproxyProgram, "-db", "-f", file},
	}.start
}

const nginxUnary = `daemon off;
master_process off;
pid nginx.pid;
events { worker_connections 8192; }
http {
  access_log off;
  client_body_temp_path body;
  proxy_temp_path proxy;
  fastcgi_temp_path fastcgi;
  uwsgi_temp_path uwsgi;
  scgi_temp_path scgi;
  client_max_body_size 0;
  client_body_buffer_size 2m;
  grpc_buffer_size 256k;
  keepalive_requests 100000000;
  http2_max_concurrent_streams 2000;
  server {
    listen %s http2;
    location / { grpc_pass grpc://pool; }
  }
  upstream pool {
%s    keepalive 2000;
    keepalive_requests 100000000;
  }
}
`

func nginxGRPC(ctx context.Context, s *stage) (grpcFront, error) {
	// Nginx needs a connection for each call. Children inherit the limit that Go has raised only if it is set again.
	var files syscall.Rlimit
	if err := syscall.Getrlimit(syscall.RLIMIT_NOFILE, &files); err != nil {
		return grpcFront{}, err
	}
	if err := syscall.Setrlimit(syscall.RLIMIT_NOFILE, &files); err != nil {
		return grpcFront{}, err
	}
	return proxy{
		file: "nginx.conf", configuration: nginxUnary, server: "    server %[2]s;\n",
		command: []string{"/usr/sbin/nginx", "-e", "stderr", "-p", s.dir, "-c", "nginx.conf"},
	}.start(ctx, s)
}

// traefikUnary is both the static configuration and the routes.
const traefikUnary = `global: {checkNewVersion: false, sendAnonymousUsage: false}
providers: {file: {filename: traefik.yaml}}
entryPoints:
  pool: {address: %q, http2: {maxConcurrentStreams: 2000}}
http:
  routers:
    pool: {rule: 'PathPrefix("/")', service: pool}
  services:
    pool:
      loadBalancer:
        servers:
%s`

func traefikGRPC(ctx context.Context, s *stage) (grpcFront, error) {
	return proxy{
		file: "traefik.yaml", configuration: traefikUnary, server: "          - url: h2c://%[2]s\n",
		command: []string{traefikProgram(), "--configFile", "traefik.yaml"},
	}.start(ctx, s)
}

// servicesFront returns a starter of this balancer, with workers that run echoService themselves.
func servicesFront(balancer string, workers driver) grpcFrontStarter {
	return func(ctx context.Context, s *stage) (grpcFront, error) {
		rpc, _, err := s.webBalancerOf(ctx, balancer)
		if err != nil {
			return grpcFront{}, err
		}
		for range workerProcesses {
			p, err := s.play(workers, config{Role: "services-source", Address: rpc})
			if err == nil {
				err = p.expect("ready", nil) // awaitWorkers has today's SDK, which refuses an earlier balancer
			}
			if err != nil {
				return grpcFront{}, err
			}
		}
		return grpcFront{[]string{rpc}, []string{s.serverPID()}}, nil
	}
}

func forwardGRPC(ctx context.Context, s *stage) (grpcFront, error) {
	sources, err := s.grpcSources()
	if err != nil {
		return grpcFront{}, err
	}
	rpc, _, err := s.webBalancer(ctx)
	if err != nil {
		return grpcFront{}, err
	}
	f := grpcFront{[]string{rpc}, []string{s.serverPID()}}
	for _, source := range sources {
		pid, err := s.forwarder("--balancer", rpc, "--forward", "grpc://"+source)
		if err != nil {
			return grpcFront{}, err
		}
		f.pids = append(f.pids, pid)
	}
	return f, awaitWorkers(ctx, rpc)
}

// awaitWorkers waits until all workerProcesses have registered at a balancer.
func awaitWorkers(ctx context.Context, address string) error {
	c, err := client.Dial(address)
	if err != nil {
		return err
	}
	defer c.Close()
	return await(ctx, func() error {
		for f, err := range admin.New(c).Functions(ctx) {
			if err != nil || f.Workers == workerProcesses {
				return err
			}
		}
		return fmt.Errorf("no function has %d workers", workerProcesses)
	})
}
