package postgres

import (
	"context"
	"sync"
	"sync/atomic"
	"time"

	"reparto/internal/core/task"
	"reparto/internal/store/record"
)

// maxGets is how many calls of Get share a query.
const maxGets = 32

// getPatience is how long calls of Get wait for the query before theirs. Then they use another connection.
const getPatience = 2 * time.Millisecond

const selectTasks = `SELECT id, journal, record, messages, payload, metadata, NULL FROM reparto.task WHERE id = ANY($1::text[])
UNION ALL SELECT id, journal, record, messages, payload, metadata, result FROM reparto.outcome WHERE id = ANY($1::text[])`

// get is a call of Get.
type get struct {
	ctx  context.Context
	id   string
	done chan struct{} // closed after the fields below are set

	found *task.Record
	err   error
	// badMetadata is why found lacks its metadata.
	badMetadata error
}

// Get returns a task with its payload, or nil if there is none. If the task is unfinished,
// its Journal says which balancer holds it. The error may be a *task.DamagedError.
//
// Calls that arrive during a query share the next one: to open all partitions costs the
// server much more than to read a task.
func (s *Store) Get(ctx context.Context, id string) (*task.Record, error) {
	ctx, end, err := s.begin(ctx)
	if err != nil {
		return nil, err
	}
	defer end()
	g := &get{ctx: ctx, id: id, done: make(chan struct{})}
	select {
	case s.gets <- g:
	case <-ctx.Done():
	}
	select {
	case <-g.done:
		return g.found, s.explain(ctx, "get task", g.err)
	case <-ctx.Done():
		return nil, s.explain(ctx, "get task", ctx.Err())
	}
}

// runGets answers calls of Get, one query at a time, until the Store is closed. Several goroutines
// run it, and the one that fills turn takes the next calls.
func (s *Store) runGets(turn chan struct{}) {
	for {
		select {
		case <-s.life.Done():
			return
		case turn <- struct{}{}:
		}
		select {
		case <-s.life.Done():
			return
		case first := <-s.gets:
			calls, passTurn := s.withWaiting(first), sync.OnceFunc(func() { <-turn })
			if len(calls) == maxGets { // the next query would not grow by waiting
				passTurn()
			}
			slow := time.AfterFunc(getPatience, passTurn)
			s.answer(calls)
			slow.Stop()
			passTurn()
		}
	}
}

// withWaiting returns first and the calls that wait behind it.
func (s *Store) withWaiting(first *get) []*get {
	calls := []*get{first}
	for len(calls) < maxGets {
		select {
		case g := <-s.gets:
			calls = append(calls, g)
		default:
			return calls
		}
	}
	return calls
}

// answer reads the tasks of the calls. It cancels the query if all of them have returned.
func (s *Store) answer(calls []*get) {
	ctx, cancel := context.WithCancel(s.life)
	defer cancel()
	var returned atomic.Int32
	for _, g := range calls {
		defer context.AfterFunc(g.ctx, func() {
			if int(returned.Add(1)) == len(calls) {
				cancel()
			}
		})()
	}
	err := retryBroken(ctx, s.reads, func() error { return s.readTasks(ctx, calls) })
	for _, g := range calls {
		if refuses(err) && len(calls) > 1 { // one invalid ID must not fail the other calls
			s.answer([]*get{g})
			continue
		}
		if err != nil {
			g.found, g.err = nil, err
		} else if g.found != nil {
			g.found, g.err = s.whole(ctx, g.found, g.badMetadata)
		}
		close(g.done)
	}
}

// readTasks sets the results of the calls whose tasks exist. A damaged record fails only
// its own call.
func (s *Store) readTasks(ctx context.Context, calls []*get) error {
	var ids array
	for _, g := range calls {
		ids.AddString(g.id)
	}
	rows, err := s.reads.Query(ctx, selectTasks, &ids)
	if err != nil {
		return err
	}
	defer rows.Close()
	var d record.Decoder
	for rows.Next() {
		for _, g := range calls {
			if g.found != nil || g.id != string(rows.RawValues()[0]) {
				continue
			}
			var w row // each call owns its copy
			if err := rows.Scan(&w.id, &w.journal, &w.record, &w.messages, &w.payload, &w.metadata, &w.result); err != nil {
				return err
			}
			r, err := w.task(s, &d, record.All)
			if g.err = err; err != nil {
				continue
			}
			g.found = &r
			r.Metadata, g.badMetadata = w.decodeMetadata(&d)
		}
	}
	return rows.Err()
}
