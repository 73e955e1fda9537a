package standin

// This file notes how a handler tests a copy with errors.Is and errors.As. If a test that has matched in one pass gives
// way to one that does not, a deploy has reworded the error or renamed its type.

import (
	"hash/crc32"
	"maps"
	"reflect"
	"slices"
	"sync"

	"reparto/worker/internal/failure"
)

// Tests has the sorted digests of the targets that a copy has matched, and of those that it has not. It is stored.
type Tests struct {
	// Hits is nil exactly if nothing is known.
	Hits   []uint32 `json:"hits,omitzero"`
	Misses []uint32 `json:"misses,omitempty"`
}

// Equal reports whether both say the same.
func (t Tests) Equal(other Tests) bool {
	return t.known() == other.known() && slices.Equal(t.Hits, other.Hits) && slices.Equal(t.Misses, other.Misses)
}

func (t Tests) known() bool { return t.Hits != nil }

// testLog has the tests of one copy. Its methods may be called concurrently.
type testLog struct {
	mu sync.Mutex
	// matched says for each target whether any error in the copy has matched it.
	matched map[uint32]bool
	// paused counts the open calls of Unnoticed.
	paused int
}

func (l *testLog) note(target string, matches bool) {
	l.mu.Lock()
	defer l.mu.Unlock()
	if l.paused > 0 {
		return
	}
	if l.matched == nil {
		l.matched = map[uint32]bool{}
	}
	digest := crc32.ChecksumIEEE([]byte(target))
	l.matched[digest] = l.matched[digest] || matches
}

// noteIs ignores the errors that no deploy can change.
func (l *testLog) noteIs(target error, matches bool) {
	isSignal := same(target, failure.ErrSuspended) || same(target, failure.ErrNotBegun)
	isFixed := isSignal || slices.Contains(wellKnown, target)
	if t := reflect.TypeOf(target); t != nil && !isFixed && !isOfSDK(t) {
		l.note(t.String()+" "+cutText(target), matches)
	}
}

func (l *testLog) noteAs(target reflect.Type, matches bool) {
	if !isOfSDK(target) {
		l.note(target.String(), matches)
	}
}

func (l *testLog) pause(change int) {
	l.mu.Lock()
	defer l.mu.Unlock()
	l.paused += change
}

func isOfSDK(t reflect.Type) bool {
	if t.Kind() == reflect.Pointer {
		t = t.Elem()
	}
	return slices.Contains([]string{"reparto/worker/internal/steps", "reparto/worker/internal/failure"}, t.PkgPath())
}

// Tests returns those so far.
func (c *Copy) Tests() Tests {
	c.tests.mu.Lock()
	defer c.tests.mu.Unlock()
	t := Tests{Hits: []uint32{}}
	for _, digest := range slices.Sorted(maps.Keys(c.tests.matched)) {
		if c.tests.matched[digest] {
			t.Hits = append(t.Hits, digest)
		} else {
			t.Misses = append(t.Misses, digest)
		}
	}
	return t
}

// NoLongerMatches reports whether a test that had matched is missing, and a new one has failed. If the earlier tests
// are unknown, it reports whether the copy was tested only in vain, since the safe answer to that doubt is yes.
func (c *Copy) NoLongerMatches(earlier Tests) bool {
	now := c.Tests()
	if !earlier.known() {
		return len(now.Hits) == 0 && len(now.Misses) > 0
	}
	return !containsAll(now.Hits, earlier.Hits) && !containsAll(earlier.Misses, now.Misses)
}

func containsAll(list, wanted []uint32) bool {
	return !slices.ContainsFunc(wanted, func(digest uint32) bool { return !slices.Contains(list, digest) })
}

// Unnoticed keeps the tests of the copies within err out of their Tests, until resume is called. It serves the rules
// for retries, which see an error only if it escapes, and so don't show what the handler catches.
func Unnoticed(err error) (resume func()) {
	logs := logsWithin(failure.Finite(err))
	for _, l := range logs {
		l.pause(+1)
	}
	return func() {
		for _, l := range logs {
			l.pause(-1)
		}
	}
}

func logsWithin(err error) (logs []*testLog) {
	if e, ok := err.(interface{ log() *testLog }); ok {
		return []*testLog{e.log()}
	}
	for _, cause := range failure.Causes(err) {
		logs = append(logs, logsWithin(cause)...)
	}
	return logs
}

func (e *standIn) log() *testLog { return &e.copy.tests }
