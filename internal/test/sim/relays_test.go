package sim

import (
	"bytes"
	"context"
	"errors"
	"fmt"
	"io"
	"log/slog"
	"strconv"
	"sync"
	"time"

	"google.golang.org/grpc"
	"google.golang.org/grpc/credentials/insecure"
	"google.golang.org/grpc/metadata"

	"reparto/internal/test/testkit/relaytest"
	"reparto/internal/wire/dial"
	"reparto/worker"
)

// A relayedCall sends numbered messages to a method that returns them. The history's mutex guards its results.
type relayedCall struct {
	number         int
	messages, size int
	pause, stall   time.Duration // after each response, and after the first one
	leaveAfter     int           // responses; 0: never

	starts    int  // of its handler
	sawEnd    int  // how many requests the handler had when it saw their end; -1: it has not
	hasWrong  bool // a request or a response was not the next one
	responses int
	err       error // io.EOF: it has succeeded
}

func (c *relayedCall) message(i int) []byte {
	return append(fmt.Appendf(nil, "%d:%d;", c.number, i), bytes.Repeat([]byte{' '}, c.size)...)
}

func (c *relayedCall) String() string {
	return fmt.Sprintf("relayed call %d with %d messages of %d bytes: starts=%d responses=%d error=%v",
		c.number, c.messages, c.size, c.starts, c.responses, c.err)
}

// relayWorker ends the ID of each worker of serveRelayed.
const relayWorker = ".relay"

// serveRelayed runs a second worker in the process of l, with the same faults. Its slots are its own, since the checks
// of other tasks count those of the first. The result ends it.
func (w *world) serveRelayed(l *life, id string, serves int) (stop func()) {
	id += relayWorker
	token, _ := dial.Token(w.token("workers"), proxyAddress)
	options := append(worker.DialOptions(nil), w.dialer(l.host, id), token, grpc.WithChainStreamInterceptor(l.freezeStream))
	conn, err := grpc.NewClient(w.addressOf(serves), options...)
	if err != nil {
		panic(err)
	}
	ctx, cancel := context.WithCancel(l.ctx)
	handlers := relaytest.Handlers(func(s relaytest.Stream) error { return w.echoRelayed(s, l) })
	w.processes.Go(func() {
		defer conn.Close()
		_ = worker.Run(ctx, conn, handlers, worker.Options{ // the callers judge it
			ID: id, Slots: 4, DrainTimeout: time.Second, Reconnecting: true, Log: slog.New(slog.DiscardHandler),
		})
	})
	return cancel
}

func (w *world) echoRelayed(s relaytest.Stream, l *life) error {
	if l.isDead() {
		return errKilled
	}
	h := w.history
	number, _ := strconv.Atoi(metadata.ValueFromIncomingContext(s.Context(), "number")[0])
	var c *relayedCall
	h.locked(func() {
		c = h.relayed[number]
		c.starts++
	})
	for i := 0; ; i++ {
		data, err := s.Recv()
		if errors.Is(err, io.EOF) {
			h.locked(func() { c.sawEnd = i })
			return nil
		}
		if err != nil {
			return err
		}
		h.locked(func() { c.hasWrong = c.hasWrong || !bytes.Equal(data, c.message(i)) })
		if err := s.Send(data); err != nil {
			return err
		}
	}
}

// relayCalls makes relayed calls, and returns when ctx has ended and they have returned.
func (w *world) relayCalls(ctx context.Context) {
	d := diceOf(w.plan.Seed, "relayer")
	token, _ := dial.Token(w.token("bob"), proxyAddress)
	conn, err := grpc.NewClient(w.addressOf(pick(d, 0, anyBalancer)), w.dialer(w.network.Host(), "relayer"), token,
		grpc.WithTransportCredentials(insecure.NewCredentials()), grpc.WithStaticStreamWindowSize(64<<10))
	if err != nil {
		panic(err)
	}
	defer conn.Close()
	var calls sync.WaitGroup
	defer calls.Wait()
	for sleep(ctx, d.between(0, 8*time.Second)) {
		c := &relayedCall{messages: 1 + d.IntN(8), size: pick(d, 0, 0, 10_000, 150_000), sawEnd: -1}
		c.pause = d.between(0, time.Second)
		switch d.IntN(6) {
		case 0:
			c.stall = d.between(0, 30*time.Second)
		case 1:
			c.leaveAfter = 1 + d.IntN(c.messages)
		}
		w.history.locked(func() {
			c.number = len(w.history.relayed)
			w.history.relayed = append(w.history.relayed, c)
		})
		timeout := pick(d, 10*time.Second, time.Minute)
		calls.Go(func() {
			err := w.callRelayed(conn, c, timeout)
			w.history.locked(func() { c.err = err })
		})
	}
}

func (w *world) callRelayed(conn *grpc.ClientConn, c *relayedCall, timeout time.Duration) error {
	var sending sync.WaitGroup
	defer sending.Wait()
	ctx, leave := context.WithTimeout(w.ctx, timeout)
	defer leave()
	call, err := relaytest.Begin(metadata.AppendToOutgoingContext(ctx, "number", strconv.Itoa(c.number)), conn, relaytest.Own)
	if err != nil {
		return err
	}
	sending.Go(func() {
		for i := range c.messages {
			if call.Send(c.message(i)) != nil { // Recv returns the reason
				return
			}
		}
		_ = call.CloseSend() // it returns no error
	})
	for i, wait := 0, c.stall; ; i, wait = i+1, 0 {
		data, err := call.Recv()
		if err != nil {
			return err
		}
		w.history.locked(func() { c.responses, c.hasWrong = i+1, c.hasWrong || !bytes.Equal(data, c.message(i)) })
		if i+1 == c.leaveAfter {
			return context.Canceled
		}
		sleep(ctx, wait+c.pause)
	}
}

var (
	relayedInOrder = newCheck(wholeStream, "a relayed call starts once, and its messages arrive once and in order")
	requestsWhole  = newCheck(wholeStream, "a handler sees the end of the requests only after all of them")
	relayedIsWhole = newCheck(wholeStream, "a relayed call without an error has all its responses")
)

// checkRelayed: the messages of a relayed call are whole in each direction, or end with an error.
func (f *findings) checkRelayed() {
	for _, c := range f.history.relayed {
		if c.starts > 0 && f.judges(relayedInOrder, false) && (c.starts > 1 || c.hasWrong) {
			f.report(wholeStream, nil, "%v has started twice, or got a wrong message", c)
		}
		if c.sawEnd >= 0 && f.judges(requestsWhole, false) && c.sawEnd != c.messages {
			f.report(wholeStream, nil, "%v has ended for its handler after %d requests", c, c.sawEnd)
		}
		if errors.Is(c.err, io.EOF) && f.judges(relayedIsWhole, false) && c.responses != c.messages {
			f.report(wholeStream, nil, "%v has no error, and lacks responses", c)
		}
	}
}
