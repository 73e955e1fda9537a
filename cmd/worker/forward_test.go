package main

import (
	"fmt"
	"io"
	"net/http"
	"net/http/httptest"
	"os"
	"path/filepath"
	"strings"
	"testing"

	pb "reparto/gen/reparto/v1"
	"reparto/internal/cli"
)

// get makes the call into which the balancer's HTTP port turns a GET of /http/llm/a. It returns the body.
func (b *balancer) get(t *testing.T) string {
	t.Helper()
	request := &pb.SubmitRequest{Function: "/http/llm", Metadata: map[string]string{"http:method": "GET", "http:path": "/a"}}
	stream, err := b.tasks.StreamCall(t.Context(), request)
	if err != nil {
		t.Fatal(err)
	}
	var pieces []string
	for {
		resp, err := stream.Recv()
		if err != nil || resp.GetOutcome().GetFailure() != nil {
			t.Fatal(resp, err)
		}
		if resp.GetOutcome() != nil {
			return strings.Join(pieces[1:], "")
		}
		for _, piece := range resp.GetPieces() {
			pieces = append(pieces, string(piece.GetData()))
		}
	}
}

// startServer runs a server that answers with a request's path and its credentials.
func startServer(t *testing.T) (url string) {
	s := httptest.NewServer(http.HandlerFunc(func(w http.ResponseWriter, r *http.Request) {
		fmt.Fprint(w, r.URL.Path, r.Header["Authorization"])
	}))
	t.Cleanup(s.Close)
	return s.URL
}

func TestForward_SeveralBalancers_OffersEachOnlyTheServerWithOneSlot(t *testing.T) {
	one, two := startBalancer(t, "127.0.0.1:0"), startBalancer(t, "127.0.0.1:0")
	t.Setenv(cli.TokenVariable, "for-the-balancer")
	p := start(t, "-b", one.address, "-b", two.address, "--forward", "llm="+startServer(t)+"/v1")
	for _, b := range []*balancer{one, two} {
		if got := b.get(t); got != "/v1/a[]" {
			t.Errorf("the server has seen %s", got)
		}
		if w := b.workers(t)[0]; w.GetSlots() != 1 || strings.Join(w.GetFunctions(), " ") != "/http/llm" {
			t.Errorf("the worker is %v", w)
		}
	}
	if code := p.stop(); code != cli.OK || strings.Contains(p.stderr.String(), "too old") {
		t.Errorf("it ended with %d: %s", code, &p.stderr)
	}
}

func TestForward_TokenFileChanges_ServerGetsTheNewToken(t *testing.T) {
	b, file := startBalancer(t, "127.0.0.1:0"), filepath.Join(t.TempDir(), "token")
	write := func(text string) {
		if err := os.WriteFile(file, []byte(text), 0o600); err != nil {
			t.Fatal(err)
		}
	}
	write("\ufefffirst\r\n")
	start(t, "-b", b.address, "--forward", "llm="+startServer(t), "--forward-token-file", file)
	if got := b.get(t); got != "/a[Bearer first]" {
		t.Errorf("the server has seen %s", got)
	}
	write("the-second-one\n")
	if got := b.get(t); got != "/a[Bearer the-second-one]" {
		t.Errorf("the server has seen %s", got)
	}
}

func TestForward_WrongFlags_AreWrongUsage(t *testing.T) {
	const local = "--forward llm=http://localhost"
	for args, want := range map[string]string{
		"--forward localhost:8000":                                 "--forward: the name or the URL is missing",
		local + " --exec a=cat":                                    "excludes --exec",
		local + " --builtin":                                       "excludes --exec",
		local + " --prefetch 1":                                    "excludes --prefetch",
		local + " " + local:                                        "one worker for each server",
		"--forward-health /health":                                 "without --forward",
		"--forward-keep-alive":                                     "without --forward",
		local + " --forward-health health":                         "begins with a slash",
		local + " --forward-health http://localhost/health":        "begins with a slash",
		"--forward-token-file token":                               "without --forward",
		"--forward a=http://localhost --forward-token-file none":   "--forward-token-file: ",
		"--forward a=http://server.test --forward-token-file none": "in the clear",
	} {
		var stderr strings.Builder
		code := run(t.Context(), strings.Fields(args), strings.NewReader(""), io.Discard, &stderr)
		if code != cli.Usage || !strings.Contains(stderr.String(), want) {
			t.Errorf("%s ended with %d: %s", args, code, &stderr)
		}
	}
}
