package relay

import (
	"bytes"
	"errors"
	"sync/atomic"
	"testing"
	"testing/synctest"

	pb "reparto/gen/reparto/v1"
)

const testMaxMessage = 4 << 20

// session joins the Mux of a worker to that of a balancer.
type session struct {
	worker, balancer *Mux
	accepted         chan *Conn
}

func newSession(t *testing.T) *session {
	s := &session{accepted: make(chan *Conn, 1)}
	up, down := make(chan struct{}, 1), make(chan struct{}, 1)
	s.worker = NewMux(Options{Wake: waker(up), MaxMessage: testMaxMessage})
	s.balancer = NewMux(Options{Wake: waker(down), MaxMessage: testMaxMessage, Accept: func(_ uint64, c *Conn) bool {
		s.accepted <- c
		return true
	}})
	carry := func(ready chan struct{}, from, to *Mux) {
		defer from.End()
		for {
			select {
			case <-ready:
				to.Deliver(from.Take(TakeBytes))
			case <-t.Context().Done():
				return
			}
		}
	}
	go carry(up, s.worker, s.balancer)
	go carry(down, s.balancer, s.worker)
	return s
}

func waker(ready chan struct{}) func() {
	return func() {
		select {
		case ready <- struct{}{}:
		default:
		}
	}
}

func (s *session) open(token uint64) (worker, balancer *Conn) {
	worker = s.worker.Open(token)
	return worker, <-s.accepted
}

func TestConn_MessagesOfAllSizes_ArriveWholeBothWays(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		worker, balancer := newSession(t).open(1)
		for _, size := range []int{0, 1, MaxFrame - 1, MaxFrame, MaxFrame + 1, 2 * MaxFrame, window, testMaxMessage} {
			want := bytes.Repeat([]byte("1234567"), size/7+1)[:size]
			for _, ends := range [][2]*Conn{{worker, balancer}, {balancer, worker}} {
				go func() { _ = ends[0].Send(Data, want) }()
				kind, got, err := ends[1].Recv()
				if kind != Data || err != nil || !bytes.Equal(got, want) {
					t.Fatalf("%d bytes arrived as %v with %d bytes: %v", size, kind, len(got), err)
				}
			}
		}
		balancer.Close(nil)
		if err := worker.AwaitEnd(); err != nil {
			t.Errorf("after an orderly close: %v", err)
		}
	})
}

func TestConn_ReceiverStalls_OnlyItsSenderWaits(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		s := newSession(t)
		stalled, unread := s.open(1)
		var held atomic.Int64
		unread.OnUsage(func(u Usage) error { held.Store(int64(u.Bytes)); return nil })
		go func() {
			for stalled.Send(Data, make([]byte, 1000)) == nil {
			}
		}()
		synctest.Wait()
		if n := held.Load(); n < window || n > window+1000+frameCost {
			t.Errorf("the receiver holds %d bytes; want one window", n)
		}
		worker, balancer := s.open(2)
		go func() { _ = worker.Send(Data, make([]byte, 1<<20)) }()
		if _, got, err := balancer.Recv(); len(got) != 1<<20 {
			t.Errorf("the other call got %d bytes: %v", len(got), err)
		}
		unread.Close(errors.New("too slow"))
		if err := stalled.AwaitEnd(); err == nil || err.Error() != "too slow" {
			t.Errorf("the sender ended with %v", err)
		}
	})
}

func TestConn_PeerBreaksARule_LosesThatCall(t *testing.T) {
	part := &pb.Relayed{Token: 1, Kind: pb.Relayed_KIND_PART, Data: make([]byte, MaxFrame)}
	for name, frames := range map[string][]*pb.Relayed{
		"beyond the credit": {part, part, part, part, part},
		"large frame":       {{Token: 1, Kind: Data, Data: make([]byte, MaxFrame+1)}},
		"short part":        {{Token: 1, Kind: pb.Relayed_KIND_PART}},
		"unearned credit":   {{Token: 1, Kind: pb.Relayed_KIND_CREDIT}},
		"opened twice":      {{Token: 1, Kind: pb.Relayed_KIND_OPENED}},
		"closed by worker":  {{Token: 1, Kind: pb.Relayed_KIND_CLOSED}},
	} {
		synctest.Test(t, func(t *testing.T) {
			s := newSession(t)
			_, broken := s.open(1)
			_, other := s.open(2)
			s.balancer.Deliver(frames)
			if !errors.Is(broken.Err(), ErrProtocol) || other.Err() != nil {
				t.Errorf("%s: the call has %v, and the other one %v", name, broken.Err(), other.Err())
			}
		})
	}
}

func TestConn_MessageAboveTheLimit_EndsTheCall(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		worker, balancer := newSession(t).open(1)
		go func() { _ = worker.Send(Data, make([]byte, testMaxMessage+1)) }()
		if _, _, err := balancer.Recv(); !errors.Is(err, ErrTooLarge) {
			t.Errorf("got %v", err)
		}
	})
}

func TestConn_UsageIsRefused_EndsTheCall(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		_, balancer := newSession(t).open(1)
		full := errors.New("full")
		balancer.OnUsage(func(u Usage) error {
			if u.LacksCredit && u.Bytes >= 1<<20 {
				return full
			}
			return nil
		})
		if err := balancer.Send(Data, make([]byte, 1<<20)); !errors.Is(err, full) {
			t.Errorf("got %v", err)
		}
	})
}

func TestMux_End_EndsOpenAndLaterCalls(t *testing.T) {
	m := NewMux(Options{Wake: func() {}})
	before := m.Open(1)
	m.End()
	for _, c := range []*Conn{before, m.Open(2)} {
		if err := c.AwaitEnd(); !errors.Is(err, ErrSessionEnded) {
			t.Errorf("got %v", err)
		}
	}
	if frames := m.Take(TakeBytes); frames != nil {
		t.Errorf("%d frames remain", len(frames))
	}
}
