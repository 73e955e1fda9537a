//go:build unix

package compat

import (
	"net/http"
	"net/http/httptest"
	"strings"
	"testing"

	"google.golang.org/protobuf/types/known/wrapperspb"

	"reparto/internal/test/testkit"
)

func TestForward_OlderBalancer_WorkerWarns(t *testing.T) {
	testkit.BeforeRelease(t)
	t.Parallel()
	b := released(t, "1a9d0422").startBalancer(t, anyPort, "--store", "memory:", "--http", anyPort)
	server := httptest.NewServer(http.NotFoundHandler())
	t.Cleanup(server.Close)
	today(t).start(t, "worker", "--balancer", b.address, "--forward", "llm="+server.URL).WaitLine("too old to forward.*404")
	if b.Count("worker registered") > 0 {
		t.Error("the worker has registered, so the balancer would offer it over a link as an ordinary function")
	}
	resp := must(http.Get("http://" + b.WaitLine(`listening for HTTP.*address=(\S+)`)[1] + "/http/llm/models"))(t)
	defer resp.Body.Close()
	if resp.StatusCode != http.StatusNotFound {
		t.Errorf("the status is %d", resp.StatusCode)
	}
}

func TestForward_OlderWorkerWithSuchAName_StaysAGRPCMethod(t *testing.T) {
	testkit.BeforeRelease(t)
	t.Parallel()
	b := today(t).startBalancer(t, anyPort, "--store", "memory:", "--http", anyPort)
	released(t, "1a9d0422").start(t, "worker", "--balancer", b.address, "--exec", "/http/llm=cat").WaitLine("registered")
	var echoed wrapperspb.StringValue
	check(t, b.conn.Invoke(t.Context(), "/http/llm", wrapperspb.String("hello"), &echoed))
	url := "http://" + b.WaitLine(`listening for HTTP.*address=(\S+)`)[1] + "/http/llm"
	post, get := must(http.Post(url, "application/proto", strings.NewReader("")))(t), must(http.Get(url))(t)
	defer post.Body.Close()
	defer get.Body.Close()
	if echoed.GetValue() != "hello" || post.StatusCode != http.StatusOK || get.StatusCode != http.StatusServiceUnavailable {
		t.Errorf("gRPC gets %q, Connect %d, and a GET %d", echoed.GetValue(), post.StatusCode, get.StatusCode)
	}
}
