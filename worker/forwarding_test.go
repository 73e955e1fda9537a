package worker

import (
	"context"
	"errors"
	"testing"
	"testing/synctest"
	"time"

	pb "reparto/gen/reparto/v1"
	"reparto/internal/wire/forward"
)

// assignStreaming assigns calls that stream.
func (k *fakeSession) assignStreaming(function string, tokens ...uint64) {
	frame := &pb.WorkResponse{}
	for _, token := range tokens {
		a := assignment(function, token)
		a.TakesOutput = true
		frame.AssignTasks = append(frame.AssignTasks, a)
	}
	k.send(frame)
}

func TestForwards_SessionBreaks_WaitingCallIsNotBegun(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		b, g := newBalancer(t), newGate()
		w := start(t, b, Handlers{"g": g.handle}, Options{Slots: 1, Prefetch: 1, Forwards: true})
		b.accept(t).assignStreaming("g", 1, 2)
		<-g.entered
		b.down()
		b.up()
		k := b.accept(t)
		wantFailure(t, k.answer(), "NOT_BEGUN")
		close(g.open)
		wantResult(t, k.answer(), 1, "done")
		w.wantRunning()
		w.stop()
		k.closeNormally()
		w.wantNil()
	})
}

func TestForwards_DrainTimeoutPasses_OnlyTheWaitingCallIsNotBegun(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		b, g := newBalancer(t), newGate()
		w := start(t, b, Handlers{"g": g.handle}, Options{Slots: 1, Prefetch: 1, Forwards: true, DrainTimeout: time.Second})
		k := b.accept(t)
		k.assignStreaming("g", 1, 2)
		<-g.entered
		w.stop()
		k.awaitDrain()
		k.sendDrain(0)
		wantFailure(t, k.answer(), "NOT_BEGUN")
		wantFailure(t, k.answer(), "CANCELLED")
		_ = k.awaitEnd()
		w.wantNil()
	})
}

func TestForwards_HandlerHasNotBegun_WorkerLeavesWithoutATimeLimit(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		b, g := newBalancer(t), newGate()
		refuse := func(context.Context, Task) ([]byte, error) {
			return nil, Fail("NOT_BEGUN", errors.New("no connection"))
		}
		w := start(t, b, Handlers{"g": g.handle, "refuse": refuse}, Options{Slots: 2, Forwards: true, DrainTimeout: time.Second})
		k := b.accept(t)
		k.assignStreaming("g", 1)
		<-g.entered
		k.assignStreaming("refuse", 2)
		k.awaitDrain()
		k.sendDrain(0)
		wantFailure(t, k.answer(), "NOT_BEGUN")
		time.Sleep(10 * time.Second)
		close(g.open)
		wantResult(t, k.answer(), 1, "done")
		_ = k.awaitEnd()
		if err := w.result(); !errors.Is(err, forward.ErrNotReady) {
			t.Errorf("Run has returned %v", err)
		}
	})
}
