// Package transfer moves payloads and results between a program and the blob store of its
// balancer. The SDKs share it.
//
//	t := transfer.New(conn, transfer.Options{})
//	up, err := t.Upload(ctx, transfer.Task{Function: "thumbnail"}, content)
//	body := t.Download(ctx, assignment.GetPayloadDownload())
//
// A transfer continues after a broken connection, and does not care how long it takes as long
// as bytes move. No error contains a URL, since URLs are secrets.
package transfer

import (
	"context"
	"errors"
	"fmt"
	"io"
	"net/http"
	"net/url"
	"time"

	"google.golang.org/grpc"

	pb "reparto/gen/reparto/v1"
)

// Options configure a Transferer. The zero value of each field means its default.
type Options struct {
	// Client makes the requests. Default: one with Go's usual settings.
	Client *http.Client
	// Patience is how long a transfer may go on without moving a byte, however often it is
	// tried. Default: 1 minute.
	Patience time.Duration
	// Sent is called after bytes of an upload were sent, with their number so far, and may be
	// called concurrently for several uploads. Default: not called.
	Sent func(sent, total int64)
}

// Transferer makes transfers. Its methods may be called concurrently.
type Transferer struct {
	payloads pb.PayloadServiceClient
	opt      Options
}

// New returns a Transferer that asks the balancer at conn for URLs.
func New(conn grpc.ClientConnInterface, o Options) *Transferer {
	if o.Client == nil {
		o.Client = &http.Client{}
	}
	if o.Patience == 0 {
		o.Patience = time.Minute
	}
	if o.Sent == nil {
		o.Sent = func(int64, int64) {}
	}
	return &Transferer{pb.NewPayloadServiceClient(conn), o}
}

// Errors on which callers branch.
var (
	// ErrMissing means that the object does not exist or has another content than expected.
	ErrMissing = errors.New("the payload is not in the blob store, or it is damaged there")
	// ErrUnavailable means that the store could not be used for Options.Patience, or that it
	// refuses the request.
	ErrUnavailable = errors.New("the blob store can't be used")
)

// firstPause and lastPause are the shortest and the longest wait before another try.
const (
	firstPause = 100 * time.Millisecond
	lastPause  = 5 * time.Second
)

// trouble counts failed tries since the last byte moved.
type trouble struct {
	patience time.Duration
	since    time.Time // zero: there is none
	pause    time.Duration
}

// moved ends the trouble.
func (t *trouble) moved() { t.since = time.Time{} }

// wait waits before another try. It returns an error that wraps ErrUnavailable if the patience
// is over, or the error of ctx.
func (t *trouble) wait(ctx context.Context, cause error) error {
	if ctx.Err() != nil {
		return context.Cause(ctx)
	}
	if t.since.IsZero() {
		t.since, t.pause = time.Now(), firstPause
	}
	if time.Since(t.since)+t.pause > t.patience {
		if errors.Is(cause, io.EOF) { // readers would take it for the end of the content
			cause = errors.New("the store closes the connection")
		}
		return fmt.Errorf("%w: no byte moved for %v: %w", ErrUnavailable, t.patience, cause)
	}
	timer := time.NewTimer(t.pause)
	defer timer.Stop()
	t.pause = min(2*t.pause, lastPause)
	select {
	case <-timer.C:
		return nil
	case <-ctx.Done():
		return context.Cause(ctx)
	}
}

// do makes a request. Its error has no URL. A status of 400 or more is an error, with the type
// *refused.
func (t *Transferer) do(r *http.Request, headers map[string]string) (*http.Response, error) {
	for name, value := range headers {
		r.Header.Set(name, value)
	}
	answer, err := t.opt.Client.Do(r)
	if err != nil {
		return nil, withoutURL(err)
	}
	if answer.StatusCode < 300 {
		return answer, nil
	}
	defer answer.Body.Close()
	return nil, readRefusal(answer)
}

func withoutURL(err error) error {
	if u, ok := errors.AsType[*url.Error](err); ok {
		return u.Err
	}
	return err
}

// watched ends a request when no byte has moved for the patience.
type watched struct {
	io.Reader
	timer    *time.Timer
	patience time.Duration
	moved    func(n int)
}

// errStalled is the cause with which watch ends a request.
var errStalled = errors.New("no byte has moved for too long")

// watch returns a context for a request with that body or, for a GET, an answer with it. Call
// end after the request.
func (t *Transferer) watch(ctx context.Context, body io.Reader, moved func(n int)) (_ context.Context, w *watched, end func()) {
	ctx, cancel := context.WithCancelCause(ctx)
	w = &watched{Reader: body, patience: t.opt.Patience, moved: moved}
	w.timer = time.AfterFunc(w.patience, func() { cancel(errStalled) })
	return ctx, w, func() {
		w.timer.Stop()
		cancel(nil)
	}
}

func (w *watched) Read(p []byte) (int, error) {
	n, err := w.Reader.Read(p)
	if n > 0 {
		w.timer.Reset(w.patience)
		w.moved(n)
	}
	return n, err
}
