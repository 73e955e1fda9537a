package proxies

import (
	"fmt"
	"io"
	"net"
	"net/http"
	"net/http/httptest"
	"os/exec"
	"strings"
	"testing"

	"reparto/internal/server"
	"reparto/internal/test/testkit"
)

// echoSocket accepts a WebSocket, says who has called, and returns all bytes.
func echoSocket(w http.ResponseWriter, r *http.Request) {
	if r.Header.Get("Upgrade") != "websocket" {
		return
	}
	conn, buffered, _ := http.NewResponseController(w).Hijack()
	defer conn.Close()
	// The key and its answer are the example of RFC 6455. HAProxy checks them.
	fmt.Fprint(conn, "HTTP/1.1 101 Switching Protocols\r\nConnection: Upgrade\r\nUpgrade: websocket\r\n",
		"Sec-WebSocket-Accept: s3pPLMBiTxaQ9kYGzzhZRbK+xOo=\r\n\r\n", r.Header["X-Forwarded-For"])
	_, _ = io.Copy(conn, buffered)
}

func TestRelay_WebSocketBehindAProxy_PassesWithTheCallersAddress(t *testing.T) {
	testkit.Long(t)
	each(t, func(t *testing.T, program string) {
		b := startBalancerWith(t, server.Options{
			Store: "memory:", HTTP: server.HTTP{Address: "127.0.0.1:0", Proxies: []string{"127.0.0.1"}},
		})
		running := httptest.NewServer(http.HandlerFunc(echoSocket))
		t.Cleanup(running.Close)
		testkit.Start(t, exec.Command(binaries.Path(t, "worker"), "--balancer", b, "--forward", "llm="+running.URL)).WaitLine("registered")
		url := "http://" + startProxy(t, program, b, b).web + "/http/llm/socket"
		dialer := &net.Dialer{LocalAddr: &net.TCPAddr{IP: net.IPv4(127, 0, 0, 7)}}
		client := &http.Client{Transport: &http.Transport{DialContext: dialer.DialContext, DisableKeepAlives: true}}
		testkit.Eventually(t, "the proxy has found the balancer", func() bool {
			resp, err := client.Get(url)
			return err == nil && resp.Body.Close() == nil && resp.StatusCode == http.StatusOK
		})
		for range 2 { // the worker has one slot
			wantEcho(t, client, url)
		}
	})
}

func wantEcho(t *testing.T, client *http.Client, url string) {
	req, _ := http.NewRequestWithContext(t.Context(), http.MethodGet, url, nil)
	req.Header = http.Header{
		"Connection": {"Upgrade"}, "Upgrade": {"websocket"}, "Sec-Websocket-Key": {"dGhlIHNhbXBsZSBub25jZQ=="},
		"X-Forwarded-For": {"203.0.113.7"}, "Reparto-Timeout": {testkit.Patience.String()},
	}
	resp, err := client.Do(req)
	if err != nil {
		t.Fatal(err)
	}
	defer resp.Body.Close()
	if resp.StatusCode != http.StatusSwitchingProtocols {
		t.Fatalf("the handshake gets %s", resp.Status)
	}
	sent := strings.Repeat("0123456789", 100_000)
	go func() { _, _ = io.WriteString(resp.Body.(io.Writer), sent) }()
	want := "[127.0.0.7]" + sent
	got := make([]byte, len(want))
	if _, err := io.ReadFull(resp.Body, got); err != nil || string(got) != want {
		t.Errorf("got %.30q, %v", got, err)
	}
}
