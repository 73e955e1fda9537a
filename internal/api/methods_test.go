package api

import (
	"context"
	"testing"
	"testing/synctest"
	"time"

	"google.golang.org/grpc/codes"
	"google.golang.org/grpc/status"

	"reparto/internal/engine/dispatch"
)

func TestCallMethod_NoAnswer_ReturnsJustBeforeTheDeadline(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		d, err := dispatch.Open(dispatch.Options{})
		if err != nil {
			t.Fatal(err)
		}
		defer d.Close()
		s := New(d, Options{})
		for timeout, want := range map[time.Duration]time.Duration{time.Second: 995 * time.Millisecond, 20 * time.Millisecond: 18 * time.Millisecond} {
			ctx, cancel := context.WithTimeout(t.Context(), timeout)
			defer cancel()
			began := time.Now()
			err := s.CallMethod(ctx, &MethodCall{Method: "/a.B/C"})
			if took := time.Since(began); status.Code(err) != codes.DeadlineExceeded || took != want {
				t.Errorf("timeout %v: %v after %v, want DeadlineExceeded after %v", timeout, err, took, want)
			}
		}
	})
}

func TestCallMethod_WithAnID_WaitsAsLongAsItsCaller(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		d, err := dispatch.Open(dispatch.Options{})
		if err != nil {
			t.Fatal(err)
		}
		defer d.Close()
		timeout := 2 * d.Limits().DefaultTimeout
		ctx, cancel := context.WithTimeout(t.Context(), timeout)
		defer cancel()
		began := time.Now()
		err = New(d, Options{}).CallMethod(ctx, &MethodCall{Method: "/a.B/C", Metadata: map[string][]string{"reparto-task-id": {"a"}}})
		if took := time.Since(began); status.Code(err) != codes.DeadlineExceeded || took != timeout-deadlineMargin {
			t.Errorf("%v after %v, want DeadlineExceeded just before %v", err, took, timeout)
		}
	})
}
