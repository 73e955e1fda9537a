package server

import (
	"context"
	"encoding/json"
	"log/slog"
	"sync/atomic"
	"testing"
	"testing/synctest"
	"time"

	linkpb "reparto/gen/reparto/link/v1"
	"reparto/internal/engine/mail"
)

// otherRelay is a mail.Carrier with one other balancer.
type otherRelay struct {
	handle mail.Handler
	answer atomic.Pointer[mail.Reply[*linkpb.RelayState]] // nil: that balancer is gone
}

func (o *otherRelay) Serve(_ string, h mail.Handler) { o.handle = h }

func (o *otherRelay) AskOthers(ctx context.Context, q mail.Question) []mail.Reply[json.RawMessage] {
	if o.answer.Load() == nil {
		return nil
	}
	body, err := o.handle(ctx, q.Body)
	return []mail.Reply[json.RawMessage]{{Balancer: "old", Answer: body, Err: err}}
}

func TestOutboxTurn_OtherBalancerChanges_LeavesRowsOnlyWhileItServesThem(t *testing.T) {
	type reply = mail.Reply[*linkpb.RelayState]
	serves := &reply{Answer: &linkpb.RelayState{Relays: true, HasWorkers: true}}
	for name, other := range map[string]*reply{
		"it is gone":        nil,
		"it has no worker":  {Answer: &linkpb.RelayState{Relays: true}},
		"it does not relay": {Answer: &linkpb.RelayState{HasWorkers: true}},
		"it is too old":     {Err: mail.ErrTooOld},
		"it hangs":          {Err: mail.ErrNoAnswer},
	} {
		synctest.Test(t, func(t *testing.T) {
			others := &otherRelay{}
			askRelay.Serve(others, func(context.Context, *linkpb.AskRelay) (*linkpb.RelayState, error) {
				r := others.answer.Load()
				return r.Answer, r.Err
			})
			var hasWorkers atomic.Bool
			turn := newOutboxTurn(slog.New(slog.DiscardHandler), others, hasWorkers.Load)
			want := func(yields bool, when string) {
				t.Helper()
				if turn.yields() != yields {
					t.Errorf("%s: yields is %t %s", name, !yields, when)
				}
			}
			afterAQuestion := func(answer *reply) {
				others.answer.Store(answer)
				time.Sleep(turnPause)
				synctest.Wait()
			}
			knowsOthers := make(chan struct{})
			go turn.run(t.Context(), knowsOthers)
			synctest.Wait()
			want(true, "before the first beat")
			close(knowsOthers)
			synctest.Wait()
			want(false, "in a lone balancer")
			afterAQuestion(serves)
			want(true, "beside the balancer with the workers")
			afterAQuestion(other)
			want(false, "afterwards")
			afterAQuestion(serves)
			hasWorkers.Store(true)
			want(false, "with a worker of its own")
		})
	}
}
