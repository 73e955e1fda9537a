package forwarding

import (
	"context"
	"fmt"
	"io"
	"net/http"
	"slices"
	"strconv"
	"strings"
	"testing"
	"time"

	"reparto/internal/server"
	"reparto/internal/test/testkit"
	"reparto/internal/test/testkit/membroker"
	"reparto/internal/test/testkit/memnet"
	"reparto/worker"
)

// echo answers with the method, the target and the body of a request.
func echo(w http.ResponseWriter, r *http.Request) {
	body, _ := io.ReadAll(r.Body)
	fmt.Fprintf(w, "%s %s %s.", r.Method, r.RequestURI, body)
}

func TestRequest_EachMethod_ArrivesAsItWasSent(t *testing.T) {
	eachProtocol(t, func(t *testing.T, b *balancer) {
		b.serve(echo)
		for _, method := range []string{"GET", "POST", "PUT", "PATCH", "DELETE"} {
			b.do(method, "/http/llm/a?b=%zz;wait=1", "\x00\xff").want(t, 200, method+" /v1/a?b=%zz;wait=1 \x00\xff.")
		}
		b.do("POST", "/http/llm", "bare", "Content-Encoding: br").want(t, 200, "POST /v1 bare.")
		large := strings.Repeat("0123456789", 300_000)
		b.do("PUT", "/http/llm/", large).want(t, 200, "PUT /v1/ "+large+".")
	})
}

func TestRequest_OddPath_IsNeitherCleanedNorRedirected(t *testing.T) {
	b := startBalancer(t, server.Options{})
	b.serve(echo)
	for _, path := range []string{"//a//b/", "/./a/.", "/a%2fb|{c}", "/%7E%E9"} {
		read(b.raw("GET /http/llm"+path+" HTTP/1.1")).want(t, 200, "GET /v1"+path+" .")
	}
	read(b.raw("GET /http/llm/\xe9?\xff HTTP/1.1")).want(t, 200, "GET /v1/%E9?%FF .")
}

func TestHeaders_ManyAndNotUTF8_PassBothWays(t *testing.T) {
	eachProtocol(t, func(t *testing.T, b *balancer) {
		b.serve(func(w http.ResponseWriter, r *http.Request) {
			for name, values := range r.Header {
				w.Header()[name] = values
			}
		})
		headers := []string{"X-Name: Jos\xe9", "X-Name: José"}
		for i := range 100 {
			headers = append(headers, fmt.Sprintf("X-%d: %d", i, i))
		}
		got := b.do("GET", "/http/llm/", "", headers...)
		if !slices.Equal(got.header["X-Name"], []string{"Jos\xe9", "José"}) || got.header.Get("X-99") != "99" {
			t.Errorf("got %+v", got)
		}
	})
}

func TestAnswer_EachPiece_ArrivesBeforeTheNextIsWritten(t *testing.T) {
	eachProtocol(t, func(t *testing.T, b *balancer) {
		wasRead := make(chan struct{})
		b.serve(func(w http.ResponseWriter, r *http.Request) {
			w.WriteHeader(http.StatusTeapot)
			for _, piece := range []string{"", "one", "two"} {
				say(w, piece)
				await(r, wasRead)
			}
		})
		resp := b.begin("/http/llm/", "")
		for _, piece := range []string{"one", "two"} {
			wasRead <- struct{}{}
			readPart(t, resp, piece)
		}
		close(wasRead)
		read(resp, nil).want(t, http.StatusTeapot, "")
	})
}

func TestAnswer_WithoutABody_KeepsItsStatusAndLength(t *testing.T) {
	eachProtocol(t, func(t *testing.T, b *balancer) {
		b.serve(func(w http.ResponseWriter, r *http.Request) {
			status, _ := strconv.Atoi(r.URL.RawQuery)
			w.Header().Set("Etag", `"7"`)
			if r.Method == http.MethodHead {
				w.Header().Set("Content-Length", "1234")
			}
			w.WriteHeader(status)
		})
		for _, c := range []struct {
			method string
			status int
			length string
		}{{"HEAD", 200, "1234"}, {"GET", 200, "0"}, {"DELETE", 204, ""}, {"GET", 304, ""}} {
			got := b.do(c.method, fmt.Sprint("/http/llm/?", c.status), "")
			got.want(t, c.status, "")
			if got.body != "" || got.header.Get("Content-Length") != c.length || got.header.Get("Etag") != `"7"` {
				t.Errorf("%s with %d: %+v", c.method, c.status, got)
			}
		}
	})
}

func TestCall_CallerHangsUpAfterItsLastByte_Succeeds(t *testing.T) {
	b := startBalancer(t, server.Options{})
	b.client.Transport.(*http.Transport).DisableKeepAlives = true
	b.serve(echo)
	const n = 100
	for i := range n {
		b.do([]string{"POST", "HEAD"}[i%2], "/http/llm/", "").want(t, 200, "")
	}
	if f := b.function(); f.GetSucceeded() != n {
		t.Errorf("of %d calls, %d have succeeded and %d were cancelled", n, f.GetSucceeded(), f.GetCancelled())
	}
}

func TestAnswer_ServerError_PassesAndCountsAgainstTheWorker(t *testing.T) {
	b := startBalancer(t, server.Options{})
	b.serve(echo)
	b.serve(func(w http.ResponseWriter, _ *http.Request) { http.Error(w, "busy", http.StatusServiceUnavailable) })
	testkit.Eventually(t, "one worker is failing", func() bool {
		if got := b.do("POST", "/http/llm/", ""); got.status != 200 {
			got.want(t, 503, "busy")
		}
		all := b.workers()
		return len(all[0].GetFailingFunctions())+len(all[1].GetFailingFunctions()) == 1
	})
}

func TestCall_StatusOfTheServer_IsAFailureFrom500(t *testing.T) {
	for status, wantFailed := range map[int]bool{499: false, 500: true} {
		t.Run(strconv.Itoa(status), func(t *testing.T) {
			b := startBalancer(t, server.Options{})
			b.serve(func(w http.ResponseWriter, _ *http.Request) { http.Error(w, "no", status) })
			b.do("POST", "/http/llm/", "").want(t, status, "no")
			if f := b.function(); f.GetSucceeded()+f.GetFailed() != 1 || (f.GetFailed() == 1) != wantFailed {
				t.Errorf("%d calls have succeeded, and %d have failed", f.GetSucceeded(), f.GetFailed())
			}
		})
	}
}

func TestAnswer_HeadAbove16KiB_Is502(t *testing.T) {
	b := startBalancer(t, server.Options{})
	b.serve(func(w http.ResponseWriter, r *http.Request) {
		w.Header().Set(r.URL.RawQuery, strings.Repeat("a", 17<<10))
	})
	b.do("GET", "/http/llm/?X-Large", "").want(t, 502, "exceed 16 KiB")
	b.do("GET", "/http/llm/?Alt-Svc", "").want(t, 200, "")
}

func TestAnswer_InvalidPiecesOfAWorker_NeverLookWhole(t *testing.T) {
	const plain, ofFour = `{"status":200}`, `{"status":200,"headers":{"Content-Length":["4"]}}`
	cases := map[string][]string{
		"nothing": nil, "no-head": {"hello", ""}, "no-end": {plain, "ab"}, "no-end-of-four": {ofFour, "ab", "cd"},
		"short": {ofFour, "ab", ""}, "long": {ofFour, "abcde", ""}, "long-later": {ofFour, "ab", "cd", "e", ""},
		"body-of-204": {`{"status":204}`, "a", ""},
	}
	eachProtocol(t, func(t *testing.T, b *balancer) {
		b.offerAsServer(func(ctx context.Context, task worker.Task) ([]byte, error) {
			for _, piece := range cases[task.Metadata["http:query"]] {
				if err := worker.Emit(ctx, []byte(piece)); err != nil {
					return nil, err
				}
			}
			return nil, nil
		})
		for name := range cases {
			got := b.do("POST", "/http/llm/?"+name, "")
			if got.status == 0 || got.err == nil && got.status != http.StatusBadGateway {
				t.Errorf("%s: got %d %q, %v; want 502, or a head and then an error", name, got.status, got.body, got.err)
			}
		}
	})
}

func TestOptions_Headers_ReachTheTask(t *testing.T) {
	b := startBalancer(t, server.Options{})
	b.offerAsServer(func(ctx context.Context, task worker.Task) ([]byte, error) {
		end, _ := ctx.Deadline()
		return nil, worker.Fail("SEEN", fmt.Errorf("key %s, priority %d, %v", task.Key, task.Priority, time.Until(end).Round(10*time.Minute)))
	})
	b.do("GET", "/http/llm/", "").want(t, 502, "key , priority 3, 1h0m0s")
	b.do("GET", "/http/llm/", "", "Reparto-Key: chat-7", "Reparto-Priority: 1", "Reparto-Timeout: 3h").want(t, 502, "key chat-7, priority 1, 3h0m0s")
	b.do("GET", "/http/llm/", "", "Reparto-Priority: high").want(t, 400, "give 1 (urgent)")
	b.do("GET", "/http/llm/", "", "Reparto-Max-Attempts: 3").want(t, 400, "no such header")
}

func TestLink_WorkerAtAnotherBalancer_Streams(t *testing.T) {
	var broker membroker.Broker
	linked := func(node string) *balancer {
		transport := broker.Connect(new(memnet.Gate), func() bool { return false })
		return startBalancer(t, server.Options{Cluster: server.Cluster{Node: node}, Link: server.Link{Transport: transport}})
	}
	here, there := linked("here"), linked("there")
	wasRead, rest := make(chan struct{}), strings.Repeat("a", 1<<20)
	there.serve(func(w http.ResponseWriter, r *http.Request) {
		if r.Method == http.MethodPost {
			say(w, "one")
			await(r, wasRead)
			say(w, rest)
		}
	})
	testkit.Eventually(t, "the offer has arrived", func() bool { return here.do("GET", "/http/llm/", "").status == 200 })
	resp := here.begin("/http/llm/", "one")
	close(wasRead)
	read(resp, nil).want(t, 200, rest)
}
