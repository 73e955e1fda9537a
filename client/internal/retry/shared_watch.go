package retry

import (
	"cmp"
	"context"
	"maps"
	"slices"
	"sync"
	"time"

	"github.com/cenkalti/backoff/v7"
	"google.golang.org/protobuf/proto"

	"reparto/gen/reason"
	pb "reparto/gen/reparto/v1"
	"reparto/internal/wire/loop"
)

const (
	maxWatched = 1000 // the most tasks that a watch may name
	maxWatches = 16
	// gather is how long tasks are collected for a new watch.
	gather = 20 * time.Millisecond
	// turn is how long a watch lasts at least, if there are more tasks than all watches can name.
	turn = time.Second
)

// sharedWatch waits for the outcomes of any number of tasks, with a few calls of WatchTasks. The
// tasks of a watch are fixed, so a new watch takes over those that are no larger than itself. Then
// a task moves only when its watch doubles, and the balancer reads it a few times at most.
type sharedWatch struct {
	tasks   pb.TaskServiceClient
	life    context.Context
	trouble func(taskID string, err error)
	running sync.WaitGroup

	mu        sync.Mutex
	awaited   map[string]*awaited
	line      []*awaited // in no watch; some may have ended since
	watches   []*watch   // the oldest first
	gathering bool       // open runs
	pauses    backoff.ExponentialBackOff
	notBefore time.Time // when the pause after a broken watch ends
}

// awaited is a task with callers that wait for it.
type awaited struct {
	id      string
	callers int
	watch   *watch        // nil while it is in line
	done    chan struct{} // closed when task or err is set
	task    *pb.Task
	err     error
}

// watch is one call of WatchTasks.
type watch struct {
	awaited map[string]*awaited
	opened  time.Time
	cancel  context.CancelFunc
}

// await blocks until the task has its outcome, or is not found: then it has no state. An error is
// that of ctx, or the reason why the task can't be watched.
func (s *sharedWatch) await(ctx context.Context, id string) (*pb.Task, error) {
	a, err := s.join(id)
	if err != nil {
		return nil, err
	}
	select {
	case <-a.done:
		if a.callers > 1 { // each owns its result
			return proto.CloneOf(a.task), a.err
		}
		return a.task, a.err
	case <-ctx.Done():
		s.leave(a)
		return nil, ctx.Err()
	}
}

func (s *sharedWatch) join(id string) (*awaited, error) {
	s.mu.Lock()
	defer s.mu.Unlock()
	if err := s.life.Err(); err != nil {
		return nil, err
	}
	a := s.awaited[id]
	switch {
	case a == nil:
		a = &awaited{id: id, done: make(chan struct{})}
		s.awaited[id] = a
		s.queue(a)
	case a.watch != nil: // its balancer may hang by now
		s.unwatch(a)
		s.queue(a)
	}
	a.callers++
	return a, nil
}

func (s *sharedWatch) leave(a *awaited) {
	s.mu.Lock()
	defer s.mu.Unlock()
	if s.awaited[a.id] != a {
		return // it has ended, and other callers may be reading it
	}
	if a.callers--; a.callers == 0 {
		s.end(a, nil, nil)
	}
}

// end wakes the callers of a task. The caller holds s.mu, as for all methods down to next.
func (s *sharedWatch) end(a *awaited, t *pb.Task, err error) {
	s.unwatch(a)
	delete(s.awaited, a.id)
	a.task, a.err = t, err
	close(a.done)
}

// unwatch takes a task out of its watch, and closes the watch if that was its last.
func (s *sharedWatch) unwatch(a *awaited) {
	w := a.watch
	if w == nil {
		return
	}
	a.watch = nil
	if delete(w.awaited, a.id); len(w.awaited) == 0 {
		w.cancel()
		s.watches = slices.DeleteFunc(s.watches, func(other *watch) bool { return other == w })
	}
}

// dissolve closes a watch and returns its tasks.
func (s *sharedWatch) dissolve(w *watch) []*awaited {
	all := slices.Collect(maps.Values(w.awaited))
	for _, a := range all {
		s.unwatch(a)
	}
	return all
}

func (s *sharedWatch) queue(tasks ...*awaited) {
	s.line = append(s.line, tasks...)
	if !s.gathering && s.life.Err() == nil {
		s.gathering = true
		s.running.Go(s.open)
	}
}

// next removes the tasks for a new watch from the line, and from smaller watches. It returns none
// if there is no room for another watch yet.
func (s *sharedWatch) next() []*awaited {
	n := min(len(s.line), maxWatched)
	tasks := slices.Clone(s.line[:n])
	for len(s.watches) > 0 {
		smallest := slices.MinFunc(s.watches, func(a, b *watch) int { return cmp.Compare(len(a.awaited), len(b.awaited)) })
		if size := len(smallest.awaited); size+len(tasks) > maxWatched || size > len(tasks) && len(s.watches) < maxWatches {
			break
		}
		tasks = append(tasks, s.dissolve(smallest)...)
	}
	if len(s.watches) == maxWatches {
		if time.Since(s.watches[0].opened) < turn {
			return nil
		}
		s.line = append(s.line, s.dissolve(s.watches[0])...)
	}
	s.line = slices.Delete(s.line, 0, n)
	return tasks
}

// open opens watches until the line is empty.
func (s *sharedWatch) open() {
	for more := true; more && loop.Sleep(s.life, gather); {
		s.mu.Lock()
		if !time.Now().Before(s.notBefore) {
			s.line = slices.DeleteFunc(s.line, func(a *awaited) bool { return a.callers == 0 })
			for len(s.line) > 0 {
				tasks := s.next()
				if tasks == nil {
					break
				}
				s.start(tasks)
			}
		}
		more = len(s.line) > 0
		s.gathering = more
		s.mu.Unlock()
	}
}

// start opens a watch. The caller holds s.mu.
func (s *sharedWatch) start(tasks []*awaited) {
	ctx, cancel := context.WithCancel(s.life)
	w := &watch{awaited: make(map[string]*awaited, len(tasks)), opened: time.Now(), cancel: cancel}
	req := &pb.WatchTasksRequest{}
	for _, a := range tasks {
		w.awaited[a.id], a.watch = a, w
		req.TaskIds = append(req.TaskIds, a.id)
	}
	s.watches = append(s.watches, w)
	s.running.Go(func() {
		came, _, err := watchOnce(ctx, s.tasks, req, func(m *pb.WatchTasksResponse, _ error) bool {
			s.changed(w, m.GetTask())
			return true
		})
		if ctx.Err() == nil && s.broke(w, came, err) {
			s.trouble("", err)
		}
	})
}

func (s *sharedWatch) changed(w *watch, t *pb.Task) {
	if !settled(t) {
		return
	}
	s.mu.Lock()
	defer s.mu.Unlock()
	if a := w.awaited[t.GetTaskId()]; a != nil {
		s.end(a, t, nil)
	}
}

// broke handles the end of a watch that still has tasks, and reports whether it is worth a line in
// the log. came says whether the watch had a response.
func (s *sharedWatch) broke(w *watch, came bool, err error) (troubled bool) {
	s.mu.Lock()
	defer s.mu.Unlock()
	if err != nil && !temporary(err) && !(came && reasonOf(err) == string(reason.TokenExpired)) {
		for _, a := range w.awaited {
			s.end(a, nil, err)
		}
		return false
	}
	if time.Since(w.opened) > longestPause {
		s.pauses.Reset()
	}
	s.notBefore = time.Now().Add(pauseAfter(&s.pauses, err))
	s.queue(s.dissolve(w)...)
	return err != nil
}

// close waits for the goroutines. The caller has ended life.
func (s *sharedWatch) close() {
	s.mu.Lock() // whoever saw life before its end has started its goroutine by now
	s.gathering = true
	s.mu.Unlock()
	s.running.Wait()
}
