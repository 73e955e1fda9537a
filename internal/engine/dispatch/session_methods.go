package dispatch

import (
	"container/list"
	"fmt"
	"slices"
	"sync"
	"time"

	"reparto/internal/core/task"
	"reparto/internal/wire/forward"
	"reparto/internal/wire/method"
)

// maxWithdrawn is how many methods and services without a worker are remembered.
const maxWithdrawn = 10_000

// methodTable records the gRPC methods and services that sessions offer, including those of
// other balancers. The zero value is empty. Its methods may be called concurrently.
type methodTable struct {
	mu        sync.RWMutex
	byName    map[string]*methodEntry // "/package.Service/Method", "package.Service", method.Route and forward.Route
	withdrawn list.List               // names without a session, the oldest first
	changed   chan struct{}
}

// MethodInfo describes a method or a service.
type MethodInfo struct {
	// Offered says that a session offers it now. Otherwise the last one paused or ended at Withdrawn.
	Offered   bool
	Withdrawn time.Time
	// HasPausedWorker says that a session will offer it again when its pause ends.
	HasPausedWorker bool
	// Repeatable says that all sessions allow the method to run again, or that the last one did.
	Repeatable bool
}

type methodEntry struct {
	MethodInfo
	offers, repeatable int           // of the sessions that are not paused
	paused             int           // sessions
	place              *list.Element // in withdrawn
}

// sessionChange says by how many the sessions that offer some names change, and the paused ones that have them.
type sessionChange struct{ offers, paused int }

// FindMethod describes a gRPC method, a service, a method.Route or a forward.Route that is offered, or was.
func (d *Dispatcher) FindMethod(name string) (_ MethodInfo, found bool) {
	m := &d.methods
	m.mu.RLock()
	defer m.mu.RUnlock()
	if e := m.byName[name]; e != nil {
		return e.MethodInfo, true
	}
	return MethodInfo{}, false
}

// MethodsChanged returns a channel that is closed when MethodInfo.Offered changes for any name.
func (d *Dispatcher) MethodsChanged() <-chan struct{} {
	m := &d.methods
	m.mu.Lock()
	defer m.mu.Unlock()
	if m.changed == nil {
		m.changed = make(chan struct{})
	}
	return m.changed
}

// count applies a change to the methods of a session.
func (m *methodTable) count(r *Registration, delta sessionChange) {
	m.mu.Lock()
	defer m.mu.Unlock()
	for _, f := range r.Functions {
		if r.Forwards && forward.IsFunction(f) {
			m.countName(forward.Route(f), delta, false)
		} else if service, ok := method.ServiceOf(f); ok {
			m.countName(f, delta, slices.Contains(r.Repeatable, f))
			m.countName(service, delta, false)
		}
	}
	for m.withdrawn.Len() > maxWithdrawn {
		delete(m.byName, m.withdrawn.Remove(m.withdrawn.Front()).(string))
	}
}

func (m *methodTable) countName(name string, delta sessionChange, repeatable bool) {
	e := m.byName[name]
	if e == nil {
		if m.byName == nil {
			m.byName = map[string]*methodEntry{}
		}
		e = &methodEntry{}
		m.byName[name] = e
	}
	if e.place != nil {
		m.withdrawn.Remove(e.place)
		e.place = nil
	}
	e.offers += delta.offers
	e.paused += delta.paused
	if repeatable {
		e.repeatable += delta.offers
	}
	if e.Offered != (e.offers > 0) && m.changed != nil {
		close(m.changed)
		m.changed = nil
	}
	e.Offered, e.HasPausedWorker = e.offers > 0, e.paused > 0
	if e.Offered {
		e.Repeatable = e.repeatable == e.offers
		return
	}
	e.Withdrawn = time.Now()
	if !e.HasPausedWorker {
		e.place = m.withdrawn.PushBack(name)
	}
}

// resultLimit returns the size limit for the output of r. The caller holds d.mu.
func (s *session) resultLimit(r *Result) int {
	limit := s.d.opt.MaxPayload
	if len(r.Output) > limit && s.d.state.MayAnswerAsMethod(s.core, r.Token) {
		return task.MaxMethodMessage(limit)
	}
	return limit
}

// limitMetadata replaces an answer with a failure if its metadata or status is too large.
func limitMetadata(r *Result) {
	var problem string
	if size := task.MetadataBytes(r.Metadata); size > task.MaxMetadataBytes || len(r.Metadata) > task.MaxMetadataItems {
		problem = fmt.Sprintf("the result's metadata has %d entries and %d bytes; at most %d and %d are allowed",
			len(r.Metadata), size, task.MaxMetadataItems, task.MaxMetadataBytes)
	} else if r.Failure != nil && len(r.Failure.Status) > task.MaxMetadataBytes {
		problem = fmt.Sprintf("the status has %d bytes; at most %d are allowed", len(r.Failure.Status), task.MaxMetadataBytes)
	} else {
		return
	}
	r.Output, r.Blob, r.Metadata = nil, nil, nil
	r.Failure = &task.Failure{Reason: task.ReasonMetadataTooLarge, Message: problem}
}
