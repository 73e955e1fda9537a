package client

import (
	"testing"
	"testing/synctest"
	"time"

	"google.golang.org/grpc/codes"
	"google.golang.org/grpc/status"
	"google.golang.org/protobuf/types/known/emptypb"
)

// The tests with a real balancer are in internal/lab/grpcservices.

// ofPlainCall is the code of each plain call, since the scripted balancer has no such service.
const ofPlainCall = codes.Unimplemented

func invoking(t *testing.T, c *Client) <-chan codes.Code {
	done := make(chan codes.Code, 1)
	go func() { done <- status.Code(c.Conn().Invoke(t.Context(), "/s/M", &emptypb.Empty{}, &emptypb.Empty{})) }()
	return done
}

// openByCall returns the stream that a first call has asked for.
func openByCall(t *testing.T, b *balancer, c *Client) *stream {
	t.Helper()
	if code := <-invoking(t, c); code != ofPlainCall {
		t.Fatalf("the first call has got %v, want a plain call", code)
	}
	s := b.stream()
	synctest.Wait()
	return s
}

func TestConn_StoppingBalancerRefuses_MakesAPlainCallWithoutWaitingForAStream(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		b := newBalancer(t)
		c := newTestClient(t, b, WithStubsOnStream())
		s := openByCall(t, b, c)
		began, done := time.Now(), invoking(t, c)
		call := s.tasks(1)[0]
		b.limits = nil // no further stream opens
		s.answer(refusal(call.GetNumber()))
		if code, took := <-done, time.Since(began); code != ofPlainCall || took > coalesce || !call.GetMethodCall() {
			t.Errorf("got %v after %v for %v, want a plain call at once", code, took, call)
		}
	})
}

func TestConn_StreamEndsWhileNothingIsCalled_OpensNoOther(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		b := newBalancer(t)
		openByCall(t, b, newTestClient(t, b, WithStubsOnStream())).end <- nil
		select {
		case <-b.streams:
			t.Error("the idle client has opened another stream")
		case <-time.After(time.Minute):
		}
	})
}
