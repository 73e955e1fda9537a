package main

import (
	"cmp"
	"context"
	"fmt"
	"net"
	"os"
	"os/exec"
	"path/filepath"

	"reparto/internal/test/testkit/freeport"
)

// redisQueue is a library of another language that keeps its tasks in Redis. A script in drivers/
// is its client or a worker. The client reads lines "TASKS IN_FLIGHT SIZE WAIT", and answers each
// with "done" once the tasks are enqueued and, if WAIT is true, finished.
type redisQueue struct {
	appendfsync string
	driver      []string // the interpreter and its arguments, without the role and the port
	dir, port   string
	server      *process
	client      *process
	workers     []*process
}

const debianPython = "/usr/bin/python3" // another one on the path lacks Debian's packages

// bullMQPackages returns the directory whose package.json pins BullMQ.
func bullMQPackages() string { return filepath.Join(top(), "sdk", "typescript", "bench") }

func newBullMQ(appendfsync string) system {
	return &redisQueue{appendfsync: appendfsync, driver: []string{"node", filepath.Join(here(), "drivers", "bullmq.mjs"), bullMQPackages()}}
}

func newCelery(appendfsync string) system {
	return &redisQueue{appendfsync: appendfsync, driver: []string{debianPython, filepath.Join(here(), "drivers", "celery_tasks.py")}}
}

func missingForBullMQ() string {
	if _, err := os.Stat(filepath.Join(bullMQPackages(), "node_modules", "bullmq")); err != nil {
		return "the package bullmq"
	}
	return cmp.Or(needs("node")(), needs("redis-server")())
}

func missingForCelery() string {
	if exec.CommandContext(context.Background(), debianPython, "-c", "import celery, redis").Run() != nil {
		return "python3-celery or python3-redis"
	}
	return needs("redis-server")()
}

func (q *redisQueue) start(ctx context.Context, dir string) error {
	q.dir = dir
	address, err := freeport.Find()
	if err != nil {
		return err
	}
	if _, q.port, err = net.SplitHostPort(address); err != nil {
		return err
	}
	q.server, err = spawn(dir, nil, "redis-server", "--bind", "127.0.0.1", "--port", q.port, "--save", "",
		"--appendonly", "yes", "--appendfsync", q.appendfsync)
	if err != nil {
		return err
	}
	if err := dialled(ctx, address); err != nil {
		return err
	}
	q.client, err = q.play("client")
	return err
}

// play starts the driver in a role, and waits until it is ready.
func (q *redisQueue) play(role string) (*process, error) {
	p, err := speaking(q.dir, nil, q.driver[0], append(q.driver[1:len(q.driver):len(q.driver)], role, q.port)...)
	if err != nil {
		return nil, err
	}
	return p, p.expect("ready", nil)
}

func (q *redisQueue) ask(n, inFlight, size int, wait bool) error {
	if _, err := fmt.Fprintln(q.client.in, n, inFlight, size, wait); err != nil {
		return err
	}
	return q.client.expect("done", nil)
}

func (q *redisQueue) enqueue(_ context.Context, n, inFlight int, payload func() []byte) error {
	return q.ask(n, inFlight, len(payload()), false)
}

func (q *redisQueue) work(_ context.Context, n, inFlight int, payload func() []byte) error {
	for range 3 - len(q.workers) {
		p, err := q.play("worker")
		q.workers = append(q.workers, p)
		if err != nil {
			return err
		}
	}
	return q.ask(n, inFlight, len(payload()), true)
}

func (q *redisQueue) stop() {
	for _, p := range append(q.workers, q.client, q.server) {
		p.end()
	}
}
