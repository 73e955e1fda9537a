package httpport

import (
	"bytes"
	"cmp"
	"errors"
	"log/slog"
	"strconv"
	"sync"
	"testing"

	"go.uber.org/goleak"

	"reparto/internal/api"
	"reparto/internal/core/task"
	"reparto/internal/engine/dispatch"
	"reparto/internal/store/memory"
)

func TestMain(m *testing.M) { goleak.VerifyTestMain(m) }

// balancer is a dispatcher with its services and a worker.
type balancer struct {
	dispatch *dispatch.Dispatcher
	services *api.Services
	front    *Front
}

// newBalancer starts a balancer that is closed when the test ends. Its worker offers the
// functions of answer.
func newBalancer(t testing.TB, o api.Options) *balancer {
	t.Helper()
	d, err := dispatch.Open(dispatch.Options{Store: memory.New(), StoreName: "memory:"})
	if err != nil {
		t.Fatal(err)
	}
	t.Cleanup(d.Close)
	o.MaxEnqueueBytes = cmp.Or(o.MaxEnqueueBytes, 1<<20)
	b := &balancer{dispatch: d, services: api.New(d, o)}
	b.front = NewFront(b.services, slog.New(slog.DiscardHandler))
	b.work(t)
	return b
}

// work attaches the worker until the test ends.
func (b *balancer) work(t testing.TB) {
	t.Helper()
	ses, err := b.dispatch.Attach(dispatch.Registration{WorkerID: "w1", Slots: 1000, Functions: []string{"sum", "fail", "echo", "hang", "trace"}})
	if err != nil {
		t.Fatal(err)
	}
	var running sync.WaitGroup
	running.Go(func() {
		var f dispatch.Frame
		for ses.Next(&f) == nil {
			ses.Heard()
			for _, a := range f.Assign {
				if a.Function == "hang" { // never answers
					continue
				}
				r := dispatch.Result{TaskID: a.TaskID, Attempt: a.Attempt, Token: a.Token}
				if r.Output, r.Failure = answer(a.Function, a.Payload); a.Function == "trace" {
					r.Output, r.Failure = []byte(a.Metadata["traceparent"]), nil
				}
				ses.Results([]dispatch.Result{r})
			}
		}
	})
	t.Cleanup(func() { ses.Detach(dispatch.ErrLeft); running.Wait() })
}

// answer runs a function as a worker does.
func answer(function string, payload []byte) ([]byte, *task.Failure) {
	switch function {
	case "echo":
		return payload, nil
	case "sum":
		total, err := 0, error(nil)
		for part := range bytes.SplitSeq(payload, []byte(",")) {
			n, bad := strconv.Atoi(string(part))
			total, err = total+n, errors.Join(err, bad)
		}
		if err == nil {
			return []byte(strconv.Itoa(total)), nil
		}
	}
	return nil, &task.Failure{Reason: "NOT_A_NUMBER", Message: "give numbers, with commas between them", Stack: "sum.go:7"}
}
