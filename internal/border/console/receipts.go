package console

import (
	"context"
	"crypto/sha256"
	"fmt"
	"net/http"
	"sync"
)

// keptReceipts is the number of recent forms whose outcome a Console knows at least. It keeps twice as many at most.
const keptReceipts = 1000

// formID identifies the copies of a form that a double click sends.
type formID [sha256.Size]byte

// identifyForm returns the ID of a parsed form. Its ticket makes it differ from the same form on another page.
func identifyForm(r *http.Request, principal string) formID {
	return sha256.Sum256(fmt.Appendf(nil, "%q %q %s", principal, r.URL.RequestURI(), r.PostForm.Encode()))
}

// receipts remembers the outcomes of forms, so that a copy gets the outcome of the original.
type receipts struct {
	mu           sync.Mutex
	newer, older map[formID]outcome
}

func (rs *receipts) find(id formID) (outcome, bool) {
	rs.mu.Lock()
	defer rs.mu.Unlock()
	if found, ok := rs.newer[id]; ok {
		return found, true
	}
	found, ok := rs.older[id]
	return found, ok
}

func (rs *receipts) add(id formID, o outcome) {
	rs.mu.Lock()
	defer rs.mu.Unlock()
	if rs.newer == nil || len(rs.newer) == keptReceipts {
		rs.older, rs.newer = rs.newer, map[formID]outcome{}
	}
	rs.newer[id] = o
}

// turns lets the forms about one subject run one after another, so that each sees the change of the one before.
type turns struct {
	mu   sync.Mutex
	busy map[string]chan struct{} // by subject; closed at the end of its turn
}

// take waits until no other form has the subject. Unless it fails, the caller must call release.
func (ts *turns) take(ctx context.Context, subject string) (release func(), _ error) {
	mine := make(chan struct{})
	for {
		current := ts.claim(subject, mine)
		if current == mine {
			return func() { ts.release(subject) }, nil
		}
		select {
		case <-current:
		case <-ctx.Done():
			return nil, ctx.Err()
		}
	}
}

// claim returns the subject's turn, which is mine unless it had another.
func (ts *turns) claim(subject string, mine chan struct{}) chan struct{} {
	ts.mu.Lock()
	defer ts.mu.Unlock()
	if current, ok := ts.busy[subject]; ok {
		return current
	}
	if ts.busy == nil {
		ts.busy = map[string]chan struct{}{}
	}
	ts.busy[subject] = mine
	return mine
}

func (ts *turns) release(subject string) {
	ts.mu.Lock()
	defer ts.mu.Unlock()
	close(ts.busy[subject])
	delete(ts.busy, subject)
}
