package grpcservices

import (
	"context"
	"io"
	"net/http"
	"strings"
	"sync"
	"testing"

	"connectrpc.com/connect/v2"
	"connectrpc.com/connect/v2/connecthttp"
	"google.golang.org/grpc"
	"google.golang.org/grpc/codes"
	"google.golang.org/grpc/metadata"
	"google.golang.org/protobuf/types/known/wrapperspb"

	pb "reparto/gen/reparto/v1"
	"reparto/internal/server"
	"reparto/internal/test/testkit"
)

var web = &http.Client{Transport: &http.Transport{DisableKeepAlives: true}}

// request makes an HTTP request with all rights, unless the headers say otherwise.
func (b *balancer) request(verb, path, body string, headers ...string) (*http.Response, string) {
	b.Helper()
	req, _ := http.NewRequestWithContext(b.ctx, verb, "http://"+b.HTTPAddr().String()+path, strings.NewReader(body))
	req.Header = http.Header{"Authorization": {"Bearer root"}, "Content-Type": {"application/proto"}}
	for i := 0; i < len(headers); i += 2 {
		req.Header.Set(headers[i], headers[i+1])
	}
	resp, err := web.Do(req)
	b.wantError(err, codes.OK, "")
	defer resp.Body.Close()
	text, _ := io.ReadAll(resp.Body)
	return resp, string(text)
}

func TestHTTP_Proto_PassesThrough(t *testing.T) {
	const origin = "https://app.example.com"
	b := start(t, server.Options{HTTP: server.HTTP{Origins: []string{origin}}})
	b.serve(func(ctx context.Context, in string) (string, error) {
		grpc.SetHeader(ctx, metadata.Pairs("set-cookie", "a=b", "access-control-allow-origin", "*"))
		return mirror(ctx, in)
	})
	resp, body := b.request("POST", do, "", "Tag", "a", "Key-Bin", "AQ", "Cookie", "session=secret", "Reparto-Principal", "shop")
	if h := resp.Header; !strings.HasSuffix(body, "map[key-bin:[\x01] reparto-principal:[root] tag:[a]]") || h.Get("Content-Type") != "application/proto" ||
		h.Get("Tag") != "a" || h.Get("Trailer-Last-Bin") != "AQ" || h.Get("Set-Cookie")+h.Get("Access-Control-Allow-Origin") != "" {
		t.Errorf("%q with %v", body, h)
	}
	if resp, _ = b.request("POST", do, "", "Origin", origin); resp.Header.Get("Access-Control-Expose-Headers") != "*" {
		t.Errorf("a page of another origin can't read the metadata: %v", resp.Header)
	}
	for want, c := range map[int][]string{
		404: {"POST", do, "\n\x04fail"}, 501: {"POST", "/test.A/Up", ""}, 415: {"POST", do, "{}", "Content-Type", "application/json"},
		401: {"POST", do, "", "Authorization", ""}, 403: {"POST", do, "", "Authorization", "Bearer other"}, 400: {"POST", do, "", "Key-Bin", "!"},
		429: {"POST", do, strings.Repeat("x", maxPayload+1)}, 204: {"OPTIONS", do, "", "Origin", origin, "Access-Control-Request-Method", "POST"},
	} {
		if resp, body := b.request(c[0], c[1], c[2], c[3:]...); resp.StatusCode != want {
			t.Errorf("%.40q: %s %s, want %d", c, resp.Status, body, want)
		}
	}
	grpcWeb := connect.NewClient(connecthttp.NewTransport(web, "http://"+b.HTTPAddr().String(), connecthttp.WithGRPCWeb()))
	for _, in := range []string{"", "fail"} {
		ctx, call := connect.NewClientContext(b.ctx)
		call.RequestHeader().Set("Authorization", "Bearer shop")
		err := grpcWeb.CallUnary(ctx, connect.Spec{Procedure: do}, wrapperspb.String(in), &wrapperspb.StringValue{})
		if in == "" && err != nil || in != "" && connect.CodeOf(err) != connect.CodeNotFound {
			t.Errorf("gRPC-Web, %q: %v", in, err)
		}
	}
}

func TestHTTP_ContentTypeOfAResult_IsUsedIfHarmless(t *testing.T) {
	b := start(t, server.Options{})
	w, _ := testkit.Register(b.ctx, t, b.conn, &pb.Register{Slots: 1, Functions: []string{"f"}})
	for sent, want := range map[string]string{"application/proto": "application/proto", "text/html": "text/plain; charset=utf-8"} {
		var answering sync.WaitGroup
		answering.Go(func() { b.answer(w, &pb.TaskResult{ResultMetadata: map[string]string{"content-type": sent}}) })
		resp, _ := b.request("POST", "/v1/functions/f", "")
		answering.Wait()
		b.want(reply{text: resp.Header.Get("Content-Type")}, want)
	}
}
