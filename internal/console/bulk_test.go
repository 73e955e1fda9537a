package console

import (
	"context"
	"net/http"
	"net/http/httptest"
	"strings"
	"testing"
	"testing/synctest"
	"time"

	"google.golang.org/grpc"

	pb "reparto/gen/reparto/v1"
)

// endless is a balancer that always has more tasks to retry.
type endless struct{ grpc.ClientConnInterface }

func (endless) Invoke(_ context.Context, _ string, _, reply any, _ ...grpc.CallOption) error {
	if r, ok := reply.(*pb.RetryTasksResponse); ok {
		time.Sleep(5 * time.Second)
		r.Changed, r.NextPageToken = 10_000, "next"
	}
	return nil
}

func TestBulk_TimeRunsOut_SaysThatTasksRemain(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		c := New(Options{Connect: func(*http.Request, string) grpc.ClientConnInterface { return endless{} }})
		form := httptest.NewRequest(http.MethodPost, "/console/bulk", strings.NewReader("do=retry&state=FAILED"))
		form.Header.Set("Content-Type", "application/x-www-form-urlencoded")
		changed, shown := httptest.NewRecorder(), httptest.NewRecorder()
		c.ServeHTTP(changed, form)
		c.ServeHTTP(shown, httptest.NewRequest(http.MethodGet, changed.Header().Get("Location"), nil))
		if !strings.Contains(shown.Body.String(), "70,000. "+words["MoreRemain"].en) {
			t.Errorf("the page is %s", shown.Body)
		}
	})
}
