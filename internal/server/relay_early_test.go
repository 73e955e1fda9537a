package server

import (
	"bytes"
	"fmt"
	"testing"
	"time"

	"google.golang.org/grpc/metadata"

	"reparto/internal/engine/account"
	"reparto/internal/test/testkit/relaytest"
)

// queueRelayed begins calls that send these messages, in a goroutine each, and then half-close.
func (b *linked) queueRelayed(n int, messages ...[]byte) (calls []relaytest.Call) {
	for range n {
		call := b.beginRelayed(b.t.Context(), relaytest.Echo)
		go func() { // it ends with the test's context
			for _, message := range messages {
				_ = call.Send(message) // Recv returns the reason
			}
			_ = call.CloseSend()
		}()
		calls = append(calls, call)
		time.Sleep(time.Second)
	}
	return calls
}

func wantEchoes(t *testing.T, call relaytest.Call, messages ...[]byte) {
	t.Helper()
	for i, want := range messages {
		if got, err := call.Recv(); err != nil || !bytes.Equal(got, want) {
			t.Fatalf("message %d has %d bytes, %v; want %d bytes", i, len(got), err, len(want))
		}
	}
	wantEnd(t, call.End(), "OK", "")
}

// pausedRelay returns a balancer with an account of 16 MiB, of which 10 windows take the share for whole windows.
func (at *site) pausedRelay() *linked {
	o := smallAccount()
	o.RPC.Window = 256<<10 + 16<<10
	b := at.balancer("a", o)
	b.serveRelay(100)
	b.command("pause", relaytest.Route)
	return b
}

func TestRelay_FewCallsWait_CountTheirWindowsAndLeaveLargeRequestsAtTheClients(t *testing.T) {
	simulate(t, func(t *testing.T, at *site) {
		b := at.pausedRelay()
		large := bytes.Repeat([]byte("x"), 2<<20)
		calls := b.queueRelayed(10, large)
		if held := b.s.Memory()[account.Calls]; held < 10*256<<10 || held > 3<<20 {
			t.Errorf("the calls count %d bytes", held)
		}
		b.command("functions", "limits", relaytest.Route, "--max-running", "1")
		b.command("resume", relaytest.Route)
		for _, call := range calls {
			wantEchoes(t, call, large)
		}
		b.wantNoRelayedMemory()
	})
}

func TestRelay_ManyCallsWithSmallRequestsWait_AllGetTheirMessagesInOrder(t *testing.T) {
	for _, count := range []int{0, 1, 63, 64, 65, 200} {
		t.Run(fmt.Sprint(count), func(t *testing.T) {
			simulate(t, func(t *testing.T, at *site) {
				b := at.pausedRelay()
				var messages [][]byte
				for i := range count {
					messages = append(messages, fmt.Append(nil, i))
				}
				few := messages[:min(count, 3)]
				many := b.queueRelayed(80, few...)
				last := b.queueRelayed(2, messages...)
				silent := b.beginRelayed(t.Context(), relaytest.Echo)
				time.Sleep(time.Second)
				b.command("resume", relaytest.Route)
				wantEcho(t, silent)
				_ = silent.CloseSend()
				wantEchoes(t, silent)
				for _, call := range many {
					wantEchoes(t, call, few...)
				}
				for _, call := range last {
					wantEchoes(t, call, messages...)
				}
				b.wantNoRelayedMemory()
			})
		})
	}
}

func TestRelay_RequestsOfWaitingCallsFillTheirMemory_NewCallsAreRefused(t *testing.T) {
	for name, size := range map[string]int{"read whole": 60_000, "read in part": 100_000} {
		t.Run(name, func(t *testing.T) {
			simulate(t, func(t *testing.T, at *site) {
				b := at.pausedRelay()
				request := make([]byte, size)
				calls := b.queueRelayed(90, request)
				wantEnd(t, calls[89].End(), "ResourceExhausted QUEUE_FULL", "has not begun")
				if held := b.s.Memory()[account.Calls]; held < 5<<20 || held > 16<<20/3+90*14<<10 {
					t.Errorf("the calls count %d bytes", held)
				}
				if size > 64<<10 { // more may follow, so such a call counts a window too
					wantEnd(t, calls[20].End(), "ResourceExhausted QUEUE_FULL", "")
				}
				b.command("resume", relaytest.Route)
				for _, call := range calls[:15] {
					wantEchoes(t, call, request)
				}
			})
		})
	}
}

func TestRelay_WaitingCallsEndUnopened_FreeTheirMemory(t *testing.T) {
	simulate(t, func(t *testing.T, at *site) {
		b := at.pausedRelay()
		b.command("functions", "limits", relaytest.Route, "--max-wait", "1m")
		for range 2 {
			calls := b.queueRelayed(30, make([]byte, 100_000))
			wantEnd(t, calls[15].End(), "DeadlineExceeded TASK_EXPIRED", "")
			wantEnd(t, calls[29].End(), "ResourceExhausted QUEUE_FULL", "")
			time.Sleep(time.Minute)
			b.wantNoRelayedMemory()
		}
	})
}

func TestRelay_WaitingCallsFillTheirMemory_ACallWithAFreeWorkerRuns(t *testing.T) {
	simulate(t, func(t *testing.T, at *site) {
		b := at.pausedRelay()
		b.command("functions", "limits", relaytest.Route, "--key-max-running", "1")
		b.command("resume", relaytest.Route)
		b.openEcho(t.Context())
		calls := b.queueRelayed(30, make([]byte, 100_000))
		wantEnd(t, calls[29].End(), "ResourceExhausted QUEUE_FULL", "")
		other := b.beginRelayed(metadata.AppendToOutgoingContext(t.Context(), "reparto-key", "other"), relaytest.Echo)
		for range 2 {
			if got, err := other.Exchange(make([]byte, 1<<20)); len(got) != 1<<20 {
				t.Fatalf("the call of another key got %d bytes: %v", len(got), err)
			}
			time.Sleep(time.Second)
		}
	})
}
