package main

import (
	"context"
	"fmt"
	"os"
	"path/filepath"
	"slices"
	"strconv"
	"time"
)

// An answer that streams has answerPieces pieces, pieceInterval apart. The first comes at once.
const (
	answerPieces  = 40
	pieceInterval = 25 * time.Millisecond
)

// front is what stands between callers and the source of answers.
type front struct {
	streamURL, replyURL string
	// fileURL gives fileBytes by GET, and socketURL is a WebSocket that echoes. They are empty for a front that does
	// not lead to an HTTP server.
	fileURL, socketURL string
	pids               []string // of the processes that only pass answers on
}

// frontStarter starts a front with its source.
type frontStarter func(context.Context, *stage) (front, error)

// The names of the fronts.
const (
	noFrontName = "none"
	haproxyName = "HAProxy"
	handlerName = "Reparto, a handler of the SDK"
	forwardName = "Reparto, `--forward`"
	keptName    = "Reparto, `--forward-keep-alive`"
)

const manyStreams = 200

func streamsRow(streams int, front string) string { return fmt.Sprint(streams, " | ", front) }

type namedFront struct {
	name  string
	start frontStarter
}

var fronts = []namedFront{
	{noFrontName, noFront},
	{haproxyName, haproxyFront},
	{handlerName, handlerFront},
	{forwardName, forwardFront()},
}

var (
	firstPieceTime = column{"first piece, p50", duration}
	pieceDelay     = column{"a piece's delay, p50", duration}
	pieceDelayTail = column{"p99", duration}
	pieceCost      = column{"processor time for a piece", duration}

	replyTime = column{"one at a time, p50", duration}
	replyRate = column{"32 at a time, a second", count}
	replyCost = column{"processor time for a request", duration}

	manyRate     = column{"256 at a time", count}
	downloadRate = column{"a download, MB a second", count}
	uploadRate   = column{"uploads of 3 MB, MB a second", count}
)

// streamsTable compares answers that come piece by piece.
func streamsTable(z scale) table {
	t := table{
		name: "streams", head: "streams | in front",
		columns: []column{firstPieceTime, pieceDelay, pieceDelayTail, pieceCost},
	}
	for _, streams := range []int{1, manyStreams} {
		for _, f := range fronts {
			measure := func(ctx context.Context, f front) (cells, error) { return measureStreams(ctx, f, streams, z.count(8)) }
			t.rows = append(t.rows, frontRow(streamsRow(streams, f.name), f.start, measure))
		}
	}
	return t
}

// requestsTable compares requests whose answers come at once.
func requestsTable(z scale) table {
	t := table{
		name: "requests", head: "in front",
		columns: []column{replyTime, replyRate, replyCost, manyRate, downloadRate, uploadRate},
	}
	measure := func(ctx context.Context, f front) (cells, error) {
		window := z.time(2 * time.Second)
		measured, err := measureReplies(ctx, f, window)
		if err == nil && f.fileURL != "" {
			err = measureBodies(ctx, f, window, measured)
		}
		return measured, err
	}
	for _, f := range append(slices.Clone(fronts), namedFront{keptName, forwardFront("--forward-keep-alive")}) {
		t.rows = append(t.rows, frontRow(f.name, f.start, measure))
	}
	return t
}

func frontRow(name string, start frontStarter, measure func(context.Context, front) (cells, error)) row {
	return row{name: name, trials: []trial{func(ctx context.Context, s *stage) (cells, error) {
		f, err := start(ctx, s)
		if err == nil {
			err = awaitReply(ctx, f.replyURL)
		}
		if err != nil {
			return nil, err
		}
		return measure(ctx, f)
	}}}
}

// frontAt returns a front with the paths of runHTTPSource.
func frontAt(url string, pids ...string) front {
	return front{
		streamURL: url + "/" + streamFunction, replyURL: url + "/" + replyFunction,
		fileURL: url + filePath, socketURL: url + socketPath, pids: pids,
	}
}

func (s *stage) serverPID() string { return strconv.Itoa(s.server.cmd.Process.Pid) }

func (s *stage) httpSource() (address string, err error) { return s.source("http-source") }

// source starts a server in this role.
func (s *stage) source(role string) (address string, err error) {
	p, err := s.play(self, config{Role: role})
	if err == nil {
		err = p.expect("ready", &address)
	}
	return address, err
}

func noFront(_ context.Context, s *stage) (front, error) {
	source, err := s.httpSource()
	return frontAt("http://" + source), err
}

// haproxyStreams has http-no-delay, without which HAProxy lets the kernel hold pieces back.
const haproxyStreams = `global
  maxconn 1000
defaults
  mode http
  option http-no-delay
  timeout connect 5s
  timeout client 50s
  timeout server 50s
listen pool
  bind %s
  server source %s
`

func haproxyFront(ctx context.Context, s *stage) (front, error) {
	source, err := s.httpSource()
	if err != nil {
		return front{}, err
	}
	address, _, err := s.newAddress()
	if err != nil {
		return front{}, err
	}
	file := filepath.Join(s.dir, "haproxy.cfg")
	if err := os.WriteFile(file, fmt.Appendf(nil, haproxyStreams, address, source), 0o600); err != nil {
		return front{}, err
	}
	if err := s.serve(ctx, nil, haproxyProgram, "-db", "-f", file); err != nil {
		return front{}, err
	}
	return frontAt("http://"+address, s.serverPID()), nil
}

func handlerFront(ctx context.Context, s *stage) (front, error) {
	rpc, web, err := s.webBalancer(ctx)
	if err != nil {
		return front{}, err
	}
	_, err = s.play(self, config{Role: "sdk-source", Address: rpc})
	return front{
		streamURL: "http://" + web + "/v1/streams/" + streamFunction,
		replyURL:  "http://" + web + "/v1/functions/" + replyFunction,
		pids:      []string{s.serverPID()},
	}, err
}

func forwardFront(flags ...string) frontStarter {
	return func(ctx context.Context, s *stage) (front, error) {
		source, err := s.httpSource()
		if err != nil {
			return front{}, err
		}
		rpc, web, err := s.webBalancer(ctx)
		if err != nil {
			return front{}, err
		}
		args := append([]string{"--balancer", rpc, "--slots", "512", "--forward", "source=http://" + source}, flags...)
		pid, err := s.forwarder(args...)
		return frontAt("http://"+web+"/http/source", s.serverPID(), pid), err
	}
}

// forwarder starts reparto-worker.
func (s *stage) forwarder(args ...string) (pid string, err error) {
	p, err := spawn(s.dir, nil, cached("worker"), args...)
	if err != nil {
		return "", err
	}
	s.onEnd(p.end)
	return strconv.Itoa(p.cmd.Process.Pid), nil
}
