package textport

import (
	"bytes"
	"context"
	"errors"
	"fmt"
	"log/slog"
	"net"
	"strings"
	"sync"
	"sync/atomic"
	"time"
	"unicode/utf8"

	"reparto/internal/border/textport/classiclog"
	"reparto/worker"
)

var (
	errWorkerGone  = errors.New("the text worker is gone")
	errTaskTimeout = errors.New("the text worker took too long for a task")
	errDrained     = errors.New("the text worker was still at a task when the drain timeout passed")
)

// workerSession is a registered text worker. One goroutine reads its messages. The
// balancer's goroutine assigns tasks, one at a time.
type workerSession struct {
	a    *Adapter
	conn net.Conn
	in   *reader
	own  string // the id that the worker chose
	id   string // the worker's id at the balancer
	log  *slog.Logger
	peer *peerEntry

	running sync.WaitGroup // tasks without an answer

	shortIDs atomic.Uint32 // number of short ids created so far

	mu   sync.Mutex
	task *textTask // the assigned task; nil: none
	// unfit is the reason why the worker can't get another task.
	unfit error
}

// textTask is a task assigned to the worker.
type textTask struct {
	id, taskID string // the id sent to the worker, and the balancer's id
	answer     func(Answer)
	limit      *time.Timer // nil: none
}

// serve serves the worker after its ACK. It returns the reason for the end.
func (s *workerSession) serve(ctx, hard context.Context, balancer Balancer) error {
	ctx, leave := context.WithCancel(ctx)
	defer leave()
	var wg sync.WaitGroup
	var gone error
	ended := make(chan struct{})
	wg.Go(func() {
		gone = s.read()
		close(ended)
		s.giveUp(errWorkerGone)
		leave() // ends Work if no task is in progress
	})
	defer context.AfterFunc(hard, func() { s.giveUp(errDrained) })()
	var err error
	if s.settled(ctx) {
		err = balancer.Work(ctx, Worker{
			ID: s.id, Function: s.a.o.Function,
			Labels:     map[string]string{"protocol": "text", "text_worker_id": loggable(s.own)},
			MaxPayload: s.a.o.workerMaxPayload(),
		}, s.assign)
	}
	select {
	case <-ended: // the original cause, not the error that Work derives from it
		err = gone
	default:
	}
	_ = s.conn.Close() // ends the reader; an error of Close changes nothing
	wg.Wait()
	s.running.Wait()
	return err
}

// settled waits until AckGap has passed since the ACK: a worker might otherwise read
// its first assignment as a part of the ACK. It returns false if ctx ends first.
func (s *workerSession) settled(ctx context.Context) bool {
	if s.a.o.AckGap <= 0 {
		return ctx.Err() == nil
	}
	timer := time.NewTimer(s.a.o.AckGap)
	defer timer.Stop()
	select {
	case <-timer.C:
		return true
	case <-ctx.Done():
		return false
	}
}

// read handles the worker's messages until the connection ends.
func (s *workerSession) read() error {
	for {
		line, err := s.in.next()
		if err != nil {
			return err
		}
		m, err := parse(line)
		switch {
		case err == nil && m.verb == verbRegister:
			err = errors.New("registers a second time")
		case err == nil && m.verb != verbTaskResult:
			err = errors.New("is not for a worker to say; a worker sends TASK_RESULT|task_id|result")
		}
		if err != nil {
			s.a.malformed(s.log, "malformed answer", s.in, line, err)
			continue
		}
		s.take(m)
	}
}

// assign sends one task to the worker and passes the worker's answer on. If the task
// can't be sent, it answers with a failure.
//
// The text protocol has no message to cancel a task. After a cancellation the worker
// therefore stays busy until it answers, and that answer is dropped.
func (s *workerSession) assign(ctx context.Context, t worker.Task, answer func(Answer)) {
	payload, err := oneLine(t.Payload)
	if err != nil {
		answer(Answer{Reason: reasonInvalidPayload, Err: fmt.Errorf("the payload %w and can't be sent to a text worker as one line", err)})
		return
	}
	line, id := s.assignment(t, payload)
	if limit := s.a.o.WorkerMaxMessage; limit > 0 && len(line) > limit { // only from a balancer that does not support limits
		answer(Answer{Reason: ReasonTooLarge, Err: fmt.Errorf("the payload has %d bytes, and its line %d: a text worker reads at most %d; "+
			"start a gRPC worker, or raise --legacy-worker-max-message if it reads more", len(payload), len(line), limit)})
		return
	}
	k := &textTask{id: id, taskID: t.ID, answer: answer}
	s.mu.Lock()
	unfit := s.unfit
	if unfit == nil {
		s.running.Add(1)
		s.task = k
		if limit := s.a.o.WorkerTaskTimeout; limit > 0 {
			k.limit = time.AfterFunc(limit, func() {
				if s.takeBack(k) {
					s.a.n.timedOut.Add(1)
					s.abandon(k, fmt.Errorf("%w: %v", errTaskTimeout, limit))
				}
			})
		}
	}
	s.mu.Unlock()
	if unfit != nil {
		s.a.n.abandoned.Add(1)
		answer(Answer{Err: unfit, Abandon: true})
		return
	}
	s.debug(ctx, "task assigned", k.id, k.taskID)
	if err := writeLine(s.conn, s.a.o.WriteTimeout, line); err != nil {
		if s.takeBack(k) {
			s.abandon(k, err)
		}
		return
	}
	s.a.n.assignments.Add(1)
}

// assignment returns the line that assigns the task, and the task's id in it. If a long
// id makes the line too long for the worker, a short one replaces it.
func (s *workerSession) assignment(t worker.Task, payload []byte) (line []byte, id string) {
	id = textID(t)
	line = appendMessage(nil, verbAssign, id, payload)
	if limit := s.a.o.WorkerMaxMessage; limit > 0 && len(line) > limit && len(id) > classicIDLen {
		id = fmt.Sprintf("task_%08x", s.shortIDs.Add(1))
		line = appendMessage(nil, verbAssign, id, payload)
	}
	return line, id
}

// take passes a result on as the answer to the assigned task. A result for any other
// task is counted and dropped.
func (s *workerSession) take(m message) {
	s.mu.Lock()
	k := s.task
	s.mu.Unlock()
	if k == nil || string(m.id) != k.id || !s.takeBack(k) {
		s.a.n.stray.Add(1)
		s.log.Warn("result without task", "task_id", loggable(m.id))
		return
	}
	s.a.n.answers.Add(1)
	s.peer.tasks.Add(1)
	s.debug(context.Background(), "result received", k.id, k.taskID) // only for the log
	if client, ok := clientOf(s.a.run, k.taskID); ok {
		if _, connected := s.a.connected.Load(client); !connected {
			s.debug(context.Background(), "result without client", k.id, k.taskID)
		}
	}
	if message, failed := failure(string(m.data)); failed {
		s.finish(k, failedAnswer(message))
		return
	}
	s.finish(k, Answer{Result: bytes.Clone(m.data)})
}

// giveUp marks the worker as unable to get more tasks. It abandons the assigned task at
// once, so that another worker can run it.
func (s *workerSession) giveUp(why error) {
	s.mu.Lock()
	if s.unfit == nil {
		s.unfit = why
	}
	k := s.task
	s.mu.Unlock()
	if k != nil && s.takeBack(k) {
		s.abandon(k, why)
	}
}

// takeBack removes the task from the worker. If it returns true, the caller must answer
// the task; false means that it is already taken.
func (s *workerSession) takeBack(k *textTask) bool {
	s.mu.Lock()
	defer s.mu.Unlock()
	if s.task != k {
		return false
	}
	s.task = nil
	return true
}

func (s *workerSession) abandon(k *textTask, why error) {
	s.a.n.abandoned.Add(1)
	s.finish(k, Answer{Err: why, Abandon: true})
}

// finish answers a task that was taken back.
func (s *workerSession) finish(k *textTask, a Answer) {
	if k.limit != nil {
		k.limit.Stop()
	}
	k.answer(a)
	s.running.Done()
}

// textID returns the id of a task for a text worker: the text client's id if there is
// one and a line can contain it, else the balancer's, as short as --log classic prints it.
func textID(t worker.Task) string {
	id, ok := t.Metadata[metadataTextID]
	if !ok {
		id, ok = ownID(t.ID)
	}
	if !ok || len(id) > maxTextIDMetadata || strings.ContainsAny(id, "|\r\n") || !utf8.ValidString(id) {
		return classiclog.ShortTaskID(t.ID)
	}
	return id
}

func (s *workerSession) debug(ctx context.Context, event, id, taskID string) {
	if s.log.Enabled(ctx, slog.LevelDebug) {
		s.log.LogAttrs(ctx, slog.LevelDebug, event, slog.String("task_id", loggable(id)), slog.String("balancer_task_id", taskID))
	}
}
