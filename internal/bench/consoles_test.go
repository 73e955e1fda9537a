package bench

import (
	"context"
	"fmt"
	"io"
	"net/http"
	"sync"
	"testing"
	"time"
)

// BenchmarkConsoles reports the share of a core that a balancer uses while 100 browsers show a
// page of its console, and 50 functions have waiting tasks. An iteration is one second.
func BenchmarkConsoles(b *testing.B) {
	balancer := start(b, "protocols", config{})
	var at addresses
	balancer.expect("ready", &at)
	defer http.DefaultClient.CloseIdleConnections()
	for i := range 50 {
		request(b.Context(), b, http.MethodPost, fmt.Sprintf("http://%s/v1/functions/f%d", at.HTTP, i), http.Header{"Prefer": {"respond-async"}}).Close()
	}
	for _, page := range []struct{ name, path string }{{"overview", ""}, {"functions", "functions"}} {
		b.Run(page.name, func(b *testing.B) {
			var reading sync.WaitGroup
			defer reading.Wait()
			ctx, leave := context.WithCancel(b.Context())
			defer leave()
			for range 100 {
				events := request(ctx, b, http.MethodGet, "http://"+at.HTTP+"/console/"+page.path, http.Header{"Accept": {"text/event-stream"}})
				reading.Go(func() {
					defer events.Close()
					if _, err := io.Copy(io.Discard, events); ctx.Err() == nil {
						b.Errorf("a stream has ended: %v", err)
					}
				})
				time.Sleep(10 * time.Millisecond) // viewers are not in step
			}
			before := balancer.cpu()
			for b.Loop() {
				time.Sleep(time.Second)
			}
			b.ReportMetric(100*(balancer.cpu()-before).Seconds()/b.Elapsed().Seconds(), "%-of-a-core")
		})
	}
}

// request returns the body of a successful response.
func request(ctx context.Context, b *testing.B, method, url string, header http.Header) io.ReadCloser {
	b.Helper()
	req, err := http.NewRequestWithContext(ctx, method, url, nil)
	if err != nil {
		b.Fatal(err)
	}
	req.Header = header
	resp, err := http.DefaultClient.Do(req)
	if err != nil || resp.StatusCode >= 300 {
		b.Fatalf("%s: %v, %v", url, resp, err)
	}
	return resp.Body
}
