package textport

import (
	"context"
	"errors"
	"fmt"
	"log/slog"
	"net"

	"reparto/internal/border/textport/report"
)

// unregistered is a connection to the worker port that has not registered yet.
type unregistered struct {
	a      *Adapter
	conn   net.Conn
	in     *reader
	number uint64
	remote string
	peer   *peerEntry
	log    *slog.Logger
}

// serveWorker serves one text worker until it disconnects, until ctx has ended and its
// task is answered, or until hard ends.
func (a *Adapter) serveWorker(ctx, hard context.Context, conn net.Conn, balancer Balancer) {
	remote := conn.RemoteAddr().String()
	n := &unregistered{
		a: a, conn: conn, in: newReader(conn, &a.o), number: a.connNumber(), remote: remote,
		log: a.o.Log.With("remote", remote), peer: a.peers.enter(report.Worker, conn.RemoteAddr(), a.WorkerAddr()),
	}
	defer a.peers.leave(n.peer)
	n.log.Debug("worker connected")
	s, err := n.register()
	if err == nil {
		err = s.serve(ctx, hard, balancer)
	}
	a.countEnd(err)
	level, log := slog.LevelDebug, n.log
	if s != nil {
		level, log = slog.LevelInfo, s.log
	}
	switch {
	case errors.Is(err, errRegistration): // logged with the line
	case errors.Is(err, errHTTP):
		a.workers.logHTTP(log)
	case broken(err) != nil:
		log.Log(ctx, level, "worker disconnected", "error", err)
	case err == nil, errors.Is(err, errStopped), peerGone(err):
		log.Log(ctx, level, "worker disconnected")
	default:
		log.Warn("worker cut off", "error", err)
	}
}

// errRegistration ends a worker's connection if its first line is not a registration.
var errRegistration = errors.New("no valid registration")

// register waits for REGISTER and answers with ACK. It returns an error if the first line
// is anything else, or if the connection ends or the adapter drains first.
func (n *unregistered) register() (*workerSession, error) {
	n.a.workers.watch(n.in)
	defer n.a.workers.unwatch(n.in)
	line, err := n.in.next()
	if err != nil {
		return nil, err
	}
	m, err := parse(line)
	if err == nil && m.verb != verbRegister {
		err = errors.New("comes before REGISTER|worker_id")
	}
	own := string(m.id)
	ack := appendShort(nil, verbAck, own)
	if limit := n.a.o.WorkerMaxMessage; err == nil && limit > 0 && len(ack) > limit {
		err = fmt.Errorf("has an id whose ACK would have %d bytes; a text worker reads at most %d (--legacy-worker-max-message)", len(ack), limit)
	}
	if err != nil {
		n.a.malformed(n.log, "malformed registration", n.in, line, err)
		return nil, errRegistration
	}
	log := n.log.With("worker_id", loggable(own))
	log.Info("worker registered") // before the ACK, so that the log has the order of the events
	if err := writeLine(n.conn, n.a.o.WriteTimeout, ack); err != nil {
		return nil, err
	}
	n.a.n.registrations.Add(1)
	return &workerSession{
		a: n.a, conn: n.conn, in: n.in, own: own, id: workerID(n.a.run, n.number, own, n.remote), log: log, peer: n.peer,
	}, nil
}
