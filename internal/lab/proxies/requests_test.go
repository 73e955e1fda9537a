package proxies

import (
	"bytes"
	"context"
	"errors"
	"fmt"
	"io"
	"net"
	"net/http"
	"strings"
	"testing"

	"google.golang.org/grpc"
	"google.golang.org/grpc/credentials/insecure"
	"google.golang.org/protobuf/types/known/wrapperspb"

	"reparto/client"
	pb "reparto/gen/reparto/v1"
	"reparto/internal/test/testkit"
)

// caller has one client of each kind. They dial from an address of their own, by which a proxy may choose the balancer.
type caller struct {
	sdk          *client.Client
	plain        *grpc.ClientConn // with the defaults of gRPC, which repeats a call after REFUSED_STREAM
	http1, http2 *http.Client
	web          string
}

func newCaller(t *testing.T, p *proxy, from string) *caller {
	t.Helper()
	testkit.Loopback(t, from)
	dialer := net.Dialer{LocalAddr: &net.TCPAddr{IP: net.ParseIP(from)}}
	conn, err := grpc.NewClient(p.address, grpc.WithTransportCredentials(insecure.NewCredentials()),
		grpc.WithContextDialer(func(ctx context.Context, address string) (net.Conn, error) {
			return dialer.DialContext(ctx, "tcp", address)
		}))
	if err != nil {
		t.Fatal(err)
	}
	http1 := &http.Transport{DialContext: dialer.DialContext}
	http2 := &http.Transport{DialContext: dialer.DialContext, Protocols: &http.Protocols{}}
	http2.Protocols.SetUnencryptedHTTP2(true)
	c := &caller{
		sdk: dialSDK(t, p.address, as(from)), plain: conn,
		http1: &http.Client{Transport: http1}, http2: &http.Client{Transport: http2}, web: p.web,
	}
	t.Cleanup(c.close)
	return c
}

// close may be called more than once.
func (c *caller) close() {
	c.sdk.Close()
	_ = c.plain.Close()
	c.http1.CloseIdleConnections()
	c.http2.CloseIdleConnections()
}

// requestKind is a way to send a request that may run only once.
type requestKind struct {
	name string
	// send returns the bytes that have arrived, and an error unless the client takes them for the whole answer.
	send func(c *caller, ctx context.Context, id string) ([]byte, error)
	// inParts means that the first part of the answer is sent before the request is held.
	inParts bool
	// bySDK means that a break must be reported as an unknown fate, or as a broken stream.
	bySDK bool
}

var (
	streamedCall = requestKind{name: "stream", send: (*caller).stream, bySDK: true}
	plainCall    = requestKind{name: "unary Submit", send: (*caller).submitPlain}
	methodCall   = requestKind{name: "method of a worker", send: (*caller).callMethod}
	forwarded    = requestKind{name: "forwarded", send: post(false, "/http/llm/answer")}

	sdkKinds = []requestKind{
		{name: "call", send: (*caller).submit, bySDK: true},
		streamedCall,
		{name: "stream in parts", send: (*caller).stream, inParts: true, bySDK: true},
	}
	http1Kinds = []requestKind{
		{name: "POST", send: post(false, "/v1/functions/answer")},
		forwarded,
		{name: "forwarded in parts", send: forwarded.send, inParts: true},
	}
	postByHTTP2      = requestKind{name: "POST by HTTP/2", send: post(true, "/v1/functions/answer")}
	forwardedByHTTP2 = requestKind{name: "forwarded by HTTP/2", send: post(true, "/http/llm/answer")}
	http2Kinds       = []requestKind{
		postByHTTP2,
		forwardedByHTTP2,
		{name: "forwarded by HTTP/2 in parts", send: forwardedByHTTP2.send, inParts: true},
	}
)

func (c *caller) submit(ctx context.Context, id string) ([]byte, error) {
	out, err := c.sdk.Submit(ctx, client.Task{Function: "answer", Payload: []byte(id)})
	return out.Result, err
}

func (c *caller) submitPlain(ctx context.Context, id string) ([]byte, error) {
	resp, err := pb.NewTaskServiceClient(c.plain).Submit(ctx, &pb.SubmitRequest{Function: "answer", Payload: []byte(id)})
	if failure := resp.GetFailure(); failure != nil {
		err = errors.New(failure.GetMessage())
	}
	return resp.GetResult(), err
}

const answerMethod = "/test.Answers/Get"

func (c *caller) callMethod(ctx context.Context, id string) ([]byte, error) {
	var answer wrapperspb.BytesValue
	err := c.plain.Invoke(ctx, answerMethod, wrapperspb.String(id), &answer)
	return answer.GetValue(), err
}

func (c *caller) stream(ctx context.Context, id string) (answer []byte, _ error) {
	for piece, err := range c.sdk.Stream(ctx, client.Task{Function: "emit", Payload: []byte(id)}).Pieces() {
		if err != nil {
			return answer, err
		}
		answer = append(answer, piece...)
	}
	return answer, nil
}

func post(byHTTP2 bool, path string) func(*caller, context.Context, string) ([]byte, error) {
	return func(c *caller, ctx context.Context, id string) ([]byte, error) {
		req, err := http.NewRequestWithContext(ctx, http.MethodPost, "http://"+c.web+path, strings.NewReader(id))
		if err != nil {
			return nil, err
		}
		// This is not sent. It makes Go repeat a POST whose kept connection ends in silence, as curl does.
		req.Header["X-Idempotency-Key"] = nil
		sender := c.http1
		if byHTTP2 {
			sender = c.http2
		}
		resp, err := sender.Do(req)
		if err != nil {
			return nil, err
		}
		defer resp.Body.Close()
		body, err := io.ReadAll(resp.Body)
		if resp.StatusCode != http.StatusOK {
			return nil, fmt.Errorf("%s: %s", resp.Status, bytes.TrimSpace(body))
		}
		return body, err
	}
}
