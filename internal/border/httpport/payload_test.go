package httpport

import (
	"bytes"
	"context"
	"io"
	"math/rand/v2"
	"net"
	"net/http"
	"runtime"
	"testing"
	"testing/iotest"
	"testing/synctest"
	"time"

	"reparto/internal/api"
	"reparto/internal/engine/dispatch"
	"reparto/internal/test/testkit/memnet"
)

func TestReadAll_AnySizeAndClaim_ReturnsTheBody(t *testing.T) {
	for _, size := range []int{0, 1, 4 << 10, 4<<10 + 1, 20 << 10, 300_000} {
		want := make([]byte, size)
		_, _ = rand.NewChaCha8([32]byte{}).Read(want)
		for _, declared := range []int64{-1, int64(size), 1 << 40} {
			if got, err := readAll(iotest.HalfReader(bytes.NewReader(want)), declared); err != nil || !bytes.Equal(got, want) {
				t.Errorf("%d bytes, declared as %d: got %d, %v", size, declared, len(got), err)
			}
		}
	}
}

func TestReadAll_LargeClaim_TakesNoMemoryOnTrust(t *testing.T) {
	var before, after runtime.MemStats
	runtime.ReadMemStats(&before)
	_, _ = readAll(bytes.NewReader([]byte("little")), 1<<30)
	if runtime.ReadMemStats(&after); after.TotalAlloc-before.TotalAlloc > 100<<20 {
		t.Errorf("it has allocated %d bytes", after.TotalAlloc-before.TotalAlloc)
	}
}

func BenchmarkReadAll(b *testing.B) {
	body := make([]byte, 3_000_000)
	b.ReportAllocs()
	for b.Loop() {
		_, _ = readAll(bytes.NewReader(body), int64(len(body)))
	}
}

// dripping is a body that brings so many bytes every 20 s, 30 times.
type dripping struct{ bytes, drops int }

func (d *dripping) Read(p []byte) (int, error) {
	if d.drops++; d.drops > 30 {
		return 0, io.EOF
	}
	time.Sleep(20 * time.Second)
	return min(d.bytes, len(p)), nil
}

func TestBody_TakesTenMinutes_IsCutOnlyIfItHardlyMoves(t *testing.T) {
	var http1, http2 http.Protocols
	http1.SetHTTP1(true)
	http2.SetUnencryptedHTTP2(true)
	for _, protocols := range []*http.Protocols{&http1, &http2} {
		// Without a worker, a request whose body has arrived gets 503.
		for bytes, want := range map[int]int{10_000: http.StatusServiceUnavailable, 10: http.StatusRequestTimeout} {
			synctest.Test(t, func(t *testing.T) {
				d, err := dispatch.Open(dispatch.Options{})
				if err != nil {
					t.Fatal(err)
				}
				defer d.Close()
				b, host := New(api.New(d, api.Options{}), Options{}), memnet.New().Host()
				server, listener := &http.Server{Handler: b.Protect(b), Protocols: protocols}, host.Listen("10.0.0.1:80")
				go func() { _ = server.Serve(listener) }()
				defer time.Sleep(time.Hour) // the client may still read the body
				defer server.Close()
				client := &http.Client{Transport: &http.Transport{
					Protocols:   protocols,
					DialContext: func(ctx context.Context, _, address string) (net.Conn, error) { return host.Dial(ctx, address) },
				}}
				resp, err := client.Post("http://10.0.0.1/v1/functions/f", "", &dripping{bytes: bytes})
				if err != nil {
					t.Fatal(err)
				}
				if _ = resp.Body.Close(); resp.StatusCode != want || b.bodies.held.Load() != 0 {
					t.Errorf("%v, %d bytes at a time: got %d, and %d bytes are held", protocols, bytes, resp.StatusCode, b.bodies.held.Load())
				}
			})
		}
	}
}
