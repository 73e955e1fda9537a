package console

import (
	"context"
	"net/http"
	"net/http/httptest"
	"strconv"
	"strings"
	"sync"
	"sync/atomic"
	"testing"
	"testing/synctest"
	"time"

	"google.golang.org/grpc"

	pb "reparto/gen/reparto/v1"
)

// forget makes the console like that of another balancer.
func (rs *receipts) forget() {
	rs.mu.Lock()
	defer rs.mu.Unlock()
	rs.newer, rs.older = nil, nil
}

// slowResumes is a balancer whose ResumeFunction takes a second, and fails if its caller has left by then.
type slowResumes struct {
	grpc.ClientConnInterface
	running, most, done *atomic.Int32
}

func (b slowResumes) Invoke(ctx context.Context, _ string, _, reply any, _ ...grpc.CallOption) error {
	if r, ok := reply.(*pb.ResumeFunctionResponse); ok {
		b.most.Store(max(b.most.Load(), b.running.Add(1)))
		defer b.running.Add(-1)
		time.Sleep(time.Second)
		r.WasPaused = true
		b.done.Add(1)
	}
	return ctx.Err()
}

func TestForm_CopyArrivesDuringTheFirst_WaitsForItsOutcome(t *testing.T) {
	for name, c := range map[string]struct {
		secondTicket string
		changes      int32
	}{"double click": {"1", 1}, "second operator": {"2", 2}} {
		t.Run(name, func(t *testing.T) {
			synctest.Test(t, func(t *testing.T) {
				b := slowResumes{running: new(atomic.Int32), most: new(atomic.Int32), done: new(atomic.Int32)}
				console := New(Options{Connect: func(*http.Request, string) grpc.ClientConnInterface { return b }})
				send := func(ctx context.Context, ticket string) int {
					body := strings.NewReader("function=f&to=resume&ticket=" + ticket)
					form := httptest.NewRequestWithContext(ctx, http.MethodPost, "/console/functions/pause", body)
					form.Header.Set("Content-Type", "application/x-www-form-urlencoded")
					w := httptest.NewRecorder()
					console.ServeHTTP(w, form)
					return w.Code
				}
				first, leave := context.WithCancel(t.Context())
				var group sync.WaitGroup
				group.Go(func() { send(first, "1") })
				synctest.Wait()
				leave()
				code := send(t.Context(), c.secondTicket)
				group.Wait()
				if code != http.StatusSeeOther || b.done.Load() != c.changes || b.most.Load() != 1 {
					t.Errorf("status %d after %d changes, %d at a time", code, b.done.Load(), b.most.Load())
				}
			})
		})
	}
}

func TestReceipts_ManyForms_KeepsTheRecentOnesInBoundedMemory(t *testing.T) {
	var rs receipts
	id := func(i int) formID {
		return formID([]byte(strings.Repeat(" ", 32) + strconv.Itoa(i))[len(strconv.Itoa(i)):])
	}
	const n = 5*keptReceipts + 1
	for i := range n {
		rs.add(id(i), outcome{})
	}
	_, hasRecent := rs.find(id(n - keptReceipts))
	if kept := len(rs.newer) + len(rs.older); !hasRecent || kept > 2*keptReceipts {
		t.Errorf("%d receipts, with the recent ones: %v", kept, hasRecent)
	}
}
