package server

import (
	"context"
	"errors"
	"fmt"
	"io"
	"net"
	"net/http"
	"strings"
	"sync"
	"sync/atomic"
	"testing"
	"time"

	"connectrpc.com/connect/v2"
	"connectrpc.com/connect/v2/connecthttp"
	"google.golang.org/protobuf/types/known/durationpb"

	pb "reparto/gen/reparto/v1"
	"reparto/internal/engine/account"
	"reparto/internal/engine/output"
	"reparto/internal/test/testkit/memnet"
	"reparto/worker"
)

var floodForAnHour = &pb.SubmitRequest{Function: "flood", Timeout: durationpb.New(time.Hour)}

// callRate returns how many calls of "flood" have lately had an outcome, in a second.
func (b *linked) callRate(outcome func(*pb.CallRates) float64) float64 {
	b.t.Helper()
	stats, err := pb.NewAdminServiceClient(b.conn).ListFunctions(b.t.Context(), &pb.ListFunctionsRequest{})
	if err != nil {
		b.t.Fatal(err)
	}
	return outcome(stats.GetFunctions()[0].GetCalls())
}

func TestStreamCall_CallerReadsAfterTenMinutes_GetsTheWholeAnswer(t *testing.T) {
	simulate(t, func(t *testing.T, at *site) {
		b := at.balancer("a", Options{}, smallWindow)
		b.work(floodHandlers(new(atomic.Int32)), 1)
		paused := b.streamCall(t, floodForAnHour)
		time.Sleep(10 * time.Minute)
		paused.wantFlood()
	})
}

func TestStreamCall_CallerNeverReads_EndsAtItsTimeout(t *testing.T) {
	simulate(t, func(t *testing.T, at *site) {
		b := at.balancer("a", Options{}, smallWindow)
		b.work(floodHandlers(new(atomic.Int32)), 1)
		stalled := b.streamCall(t, &pb.SubmitRequest{Function: "flood", Timeout: durationpb.New(2 * time.Minute)})
		time.Sleep(2*time.Minute + 5*time.Second)
		if held := b.s.Memory(); held[account.Pieces]+held[account.Readers] > 0 {
			t.Errorf("the call still holds %v", held)
		}
		if b.callRate((*pb.CallRates).GetTimedOut) == 0 {
			t.Error("the call does not count as timed out")
		}
		last := stalled.next()
		for strings.HasPrefix(last, " ") {
			last = stalled.next()
		}
		if last != "DeadlineExceeded TASK_EXPIRED" {
			t.Errorf("the stalled call has ended with %q", last)
		}
	})
}

// httpDoors each start a call of "flood" with a timeout of 20 minutes. The result reads the answer.
var httpDoors = map[string]func(*testing.T, *http.Client) (isWhole func() bool){
	"events": func(t *testing.T, c *http.Client) func() bool {
		req, _ := http.NewRequestWithContext(t.Context(), http.MethodPost, "http://"+siteAddress+"/v1/streams/flood", nil)
		req.Header.Set("Reparto-Timeout", "20m")
		resp, err := c.Do(req)
		if err != nil {
			t.Fatal(err)
		}
		t.Cleanup(func() { _ = resp.Body.Close() })
		return func() bool {
			body, _ := io.ReadAll(resp.Body)
			return strings.Count(string(body), "event: data") == 200 && strings.Contains(string(body), "event: result")
		}
	},
	"connect": func(t *testing.T, c *http.Client) func() bool {
		calls := connect.NewClient(connecthttp.NewTransport(
			c, "http://"+siteAddress, connecthttp.WithCompressors(), connecthttp.WithReadMaxBytes(0)))
		spec := connect.Spec{Procedure: pb.TaskService_StreamCall_FullMethodName, StreamType: connect.StreamTypeServer}
		req := &pb.SubmitRequest{Function: "flood", Timeout: durationpb.New(20 * time.Minute)}
		stream, err := calls.CallServerStream(t.Context(), spec, req)
		if err != nil {
			t.Fatal(err)
		}
		t.Cleanup(func() { _ = stream.Close() })
		return func() bool {
			pieces, result := 0, ""
			for resp := new(pb.StreamCallResponse); stream.Receive(resp) == nil; resp.Reset() {
				pieces, result = pieces+len(resp.GetPieces()), string(resp.GetOutcome().GetResult())
			}
			return pieces == 200 && result == "done"
		}
	},
}

func TestStreamCall_HTTPCallerPauses_OnlyItsTimeoutEndsTheCall(t *testing.T) {
	for name, call := range httpDoors {
		t.Run(name, func(t *testing.T) {
			simulate(t, func(t *testing.T, at *site) {
				host := memnet.New().Host()
				b := at.balancer("a", Options{HTTP: HTTP{Address: siteAddress, Listener: host.Listen(siteAddress)}})
				b.work(floodHandlers(new(atomic.Int32)), 2)
				time.Sleep(time.Second)
				c := &http.Client{Transport: &http.Transport{
					DisableKeepAlives: true,
					DialContext:       func(ctx context.Context, _, address string) (net.Conn, error) { return host.Dial(ctx, address) },
				}}
				paused, stalled := call(t, c), call(t, c)
				if time.Sleep(10 * time.Minute); !paused() {
					t.Error("the caller that has paused is cut")
				}
				time.Sleep(10*time.Minute + 5*time.Second)
				if held := b.s.Memory()[account.Pieces]; held > 0 || stalled() {
					t.Errorf("after its timeout, the stalled call holds %d bytes, or is whole", held)
				}
				if b.callRate((*pb.CallRates).GetCallerLeft) > 0 {
					t.Error("a caller counts as one that has left")
				}
			})
		})
	}
}

// smallAccount has memory for the pieces of 28 callers that are behind, and takes a worker for silent after 3 s.
func smallAccount() (o Options) {
	o.Dispatch.Balance.MaxMemory, o.Dispatch.Output.MaxMemory, o.Dispatch.Heartbeat = 16<<20, 1<<20, time.Second
	return o
}

// startTogether starts calls whose handlers emit 40 pieces only after the balancer has accepted all of them.
func startTogether(t *testing.T, door, pool *linked, calls int) (answers []*answerLines) {
	t.Helper()
	accepted := make(chan struct{})
	pool.work(worker.Handlers{"flood": func(ctx context.Context, _ worker.Task) (_ []byte, err error) {
		<-accepted
		for i := 0; i < 40 && err == nil; i++ {
			err = worker.Emit(ctx, []byte(floodPiece(i)))
		}
		return []byte("done"), err
	}}, calls)
	for range calls {
		answers = append(answers, door.streamCall(t, floodForAnHour))
	}
	time.Sleep(5 * time.Second)
	close(accepted)
	return answers
}

func (a *answerLines) readSlowly(afterEach func()) error {
	for i := range 40 {
		if line := a.next(); line != floodPiece(i) {
			return fmt.Errorf("piece %d is %.100q", i, line)
		}
		afterEach()
	}
	if line := a.next(); line != "= done" {
		return errors.New(line)
	}
	return nil
}

func TestStreamCall_MoreSteadyReadersThanFit_AllGetTheirAnswer(t *testing.T) {
	for name, calls := range map[string]int{"direct": 80, "link": 32} { // only the overdraft helps the link
		t.Run(name, func(t *testing.T) {
			simulate(t, func(t *testing.T, at *site) {
				o := smallAccount()
				if name == "link" {
					o.Link.Transport = at.broker.Connect(new(memnet.Gate), func() bool { return false })
				}
				door := at.balancer("a", o, smallWindow)
				pool := door
				if name == "link" {
					pool = at.linked("b", smallAccount())
				}
				var readers sync.WaitGroup
				var most atomic.Int64
				for _, answer := range startTogether(t, door, pool, calls) {
					readers.Go(func() {
						err := answer.readSlowly(func() {
							most.Store(max(most.Load(), int64(door.s.Memory()[account.Pieces])))
							time.Sleep(4 * time.Second)
						})
						if err != nil {
							t.Error(err)
						}
					})
				}
				time.Sleep(time.Second)
				if refusal := door.streamCall(t, floodForAnHour).next(); refusal != "ResourceExhausted STREAM_LIMIT" {
					t.Errorf("a further call gets %.100q", refusal)
				}
				if readers.Wait(); most.Load() > 10<<20 {
					t.Errorf("pieces have taken %d bytes", most.Load())
				}
			})
		})
	}
}

func TestStreamCall_StalledCallersHoldTheWorker_AreCutAndHaveNotLeft(t *testing.T) {
	simulate(t, func(t *testing.T, at *site) {
		b := at.balancer("a", smallAccount(), smallWindow)
		startTogether(t, b, b, 60)
		if time.Sleep(output.BrakeLimit - time.Second); b.callRate((*pb.CallRates).GetCancelled) > 0 {
			t.Error("a caller is cut before the limit")
		}
		time.Sleep(2 * time.Second)
		cut, left := b.callRate((*pb.CallRates).GetCancelled), b.callRate((*pb.CallRates).GetCallerLeft)
		if cut == 0 || left > 0 {
			t.Errorf("each second, %v calls were cancelled, and %v callers have left", cut, left)
		}
	})
}
