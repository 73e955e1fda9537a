package httpport

import (
	"context"
	"io"
	"net"
	"net/http"
	"testing"
	"testing/synctest"
	"time"

	"reparto/internal/api"
	"reparto/internal/engine/dispatch"
	"reparto/internal/engine/output"
	"reparto/internal/test/testkit/memnet"
)

// forwarded is a request for /http/llm/ whose head has arrived. The test plays its worker.
type forwarded struct {
	worker dispatch.Session
	task   dispatch.Assignment
	items  uint64
	resp   *http.Response
}

// eachForwarded runs a test in a bubble of synctest, with HTTP/1.1 and with HTTP/2.
func eachForwarded(t *testing.T, test func(*testing.T, *forwarded)) {
	t.Helper()
	var http1, http2 http.Protocols
	http1.SetHTTP1(true)
	http2.SetUnencryptedHTTP2(true)
	for _, protocols := range []*http.Protocols{&http1, &http2} {
		t.Run(protocols.String(), func(t *testing.T) {
			synctest.Test(t, func(t *testing.T) { test(t, openForwarded(t, protocols)) })
		})
	}
}

func openForwarded(t *testing.T, protocols *http.Protocols) *forwarded {
	t.Helper()
	d, err := dispatch.Open(dispatch.Options{Heartbeat: time.Hour})
	if err != nil {
		t.Fatal(err)
	}
	t.Cleanup(d.Close)
	f := &forwarded{}
	if f.worker, err = d.Attach(dispatch.Registration{WorkerID: "w", Slots: 1, Functions: []string{"/http/llm"}, Forwards: true}); err != nil {
		t.Fatal(err)
	}
	host := memnet.New().Host()
	server := &http.Server{Handler: New(api.New(d, api.Options{}), Options{}).Forwarding(http.NotFoundHandler()), Protocols: protocols}
	listener := host.Listen("10.0.0.1:80")
	go func() { _ = server.Serve(listener) }()
	t.Cleanup(func() { _ = server.Close() })
	go func() {
		var frame dispatch.Frame
		for len(frame.Assign) == 0 && f.worker.Next(&frame) == nil {
		}
		f.task = frame.Assign[0]
		f.emit([]byte(`{"status":200}`))
	}()
	client := &http.Client{Transport: &http.Transport{
		Protocols: protocols, HTTP2: &http.HTTP2Config{MaxReceiveBufferPerStream: 64 << 10},
		DialContext: func(ctx context.Context, _, address string) (net.Conn, error) { return host.Dial(ctx, address) },
	}}
	if f.resp, err = client.Get("http://10.0.0.1/http/llm/"); err != nil {
		t.Fatal(err)
	}
	t.Cleanup(func() { _ = f.resp.Body.Close() })
	synctest.Wait()
	return f
}

func (f *forwarded) emit(piece []byte) {
	f.items++
	item := output.Item{Position: output.Position{Number: f.items}, Kind: output.Data, Body: piece}
	f.worker.Output([]dispatch.Output{{Token: f.task.Token, Items: []output.Item{item}}})
}

func TestForward_ServerSilentBeyondTheWriteLimit_AnswerGoesOn(t *testing.T) {
	eachForwarded(t, func(t *testing.T, f *forwarded) {
		go func() { // a session that takes no frames would be ended
			for f.worker.Next(new(dispatch.Frame)) == nil {
			}
		}()
		time.Sleep(10 * time.Minute)
		f.emit([]byte("late"))
		time.Sleep(10 * time.Minute)
		f.emit(nil)
		f.worker.Results([]dispatch.Result{{TaskID: f.task.TaskID, Token: f.task.Token, OutputItems: f.items}})
		if body, err := io.ReadAll(f.resp.Body); string(body) != "late" || err != nil {
			t.Errorf("got %q, %v", body, err)
		}
	})
}

func TestForward_CallerStopsReading_IsCancelledAfterTheWriteLimit(t *testing.T) {
	eachForwarded(t, func(t *testing.T, f *forwarded) {
		began := time.Now()
		var frame dispatch.Frame
		for len(frame.Cancel) == 0 {
			f.emit(make([]byte, output.MaxItem))
			if err := f.worker.Next(&frame); err != nil {
				t.Fatal(err)
			}
		}
		blocked := time.Since(began) - time.Duration(f.items)*time.Second // each acknowledgement may take a second
		if time.Since(began) < time.Minute || blocked > time.Minute {
			t.Errorf("the call was cancelled after %v and %d pieces", time.Since(began), f.items)
		}
		if _, err := io.ReadAll(f.resp.Body); err == nil {
			t.Error("the answer looks whole")
		}
	})
}
