package server

import (
	"bufio"
	"fmt"
	"io"
	"net/http"
	"strings"
	"testing"

	"google.golang.org/grpc/codes"
	healthpb "google.golang.org/grpc/health/grpc_health_v1"
	"google.golang.org/grpc/metadata"
	"google.golang.org/grpc/status"
)

func shortHeaders(n int) http.Header {
	header := http.Header{}
	for i := range n {
		header.Add(fmt.Sprint("X", i/2), "1")
	}
	return header
}

func TestManyHeaders_EachProtocol_IsRefused(t *testing.T) {
	withAllPorts(t, func(p *allPorts) {
		for _, version := range []int{1, 2} {
			p.wantStatus(http.StatusOK, version, "GET /healthz", shortHeaders(250))
			for _, route := range []string{"GET /healthz", "POST /v1/functions/f", "GET /http/f/page"} {
				p.wantStatus(http.StatusRequestHeaderFieldsTooLarge, version, route, shortHeaders(257))
			}
		}
		health := healthpb.NewHealthClient(p.dialGRPC())
		for n, want := range map[int]codes.Code{250: codes.OK, 257: codes.ResourceExhausted} {
			md := metadata.MD{}
			for name, values := range shortHeaders(n) {
				md.Append(name, values...)
			}
			_, err := health.Check(metadata.NewOutgoingContext(p.Context(), md), &healthpb.HealthCheckRequest{})
			if status.Code(err) != want {
				p.Errorf("gRPC with %d values: %v; want %v", n, err, want)
			}
		}
	})
}

func TestManyHeaders_HTTP1_CountsOnlyThePresentHead(t *testing.T) {
	const probe = "GET /healthz HTTP/1.1\r\nHost: localhost\r\n"
	const post = "POST /reparto.v1.AdminService/ListWorkers HTTP/1.1\r\nHost: localhost\r\nAuthorization: Bearer secret\r\n" +
		"Content-Type: application/json\r\nContent-Length: 20002\r\n\r\n"
	unfinished := probe + strings.Repeat("X: 1\r\n", 5000)
	var trailers []string
	for name := range shortHeaders(1000) {
		trailers = append(trailers, name)
	}
	cases := map[string]struct {
		requests string
		want     []int
	}{
		"never finished":     {unfinished, []int{431}},
		"bare line feeds":    {strings.ReplaceAll(unfinished, "\r", ""), []int{431}},
		"after a request":    {probe + "\r\n" + unfinished, []int{200, 431}},
		"like HTTP2":         {"PRI * HTTP/2.0\r\n" + unfinished[len(probe):], []int{431}},
		"announced trailers": {probe + "Transfer-Encoding: chunked\r\nTrailer: " + strings.Join(trailers, ",") + "\r\n\r\n", []int{431}},
		"lines in bodies":    {strings.Repeat(post+"{"+strings.Repeat(" \n", 10_000)+"}", 2), []int{200, 200}},
		"many requests":      {strings.Repeat(probe+strings.Repeat("X: 1\r\n", 200)+"\r\n", 4), []int{200, 200, 200, 200}},
	}
	withAllPorts(t, func(p *allPorts) {
		for name, c := range cases {
			conn := p.dialHTTP1()
			_, err := io.WriteString(conn, c.requests)
			p.must(err)
			responses := bufio.NewReader(conn)
			for _, want := range c.want {
				resp, err := http.ReadResponse(responses, nil)
				if err != nil || resp.StatusCode != want {
					p.Fatalf("%s: %v, %v; want %d", name, resp, err, want)
				}
				_, _ = io.Copy(io.Discard, resp.Body) // a reset may follow a refusal
				_ = resp.Body.Close()
			}
		}
	})
}
