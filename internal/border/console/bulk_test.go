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
	"reparto/internal/core/task"
	"reparto/internal/store/memory"
	"reparto/internal/store/storetest"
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
		next := httptest.NewRequest(http.MethodGet, changed.Header().Get("Location"), nil)
		next.Header.Set("Cookie", changed.Header().Get("Set-Cookie"))
		c.ServeHTTP(shown, next)
		if !strings.Contains(shown.Body.String(), "70,000. State: failed. "+words["MoreRemain"].en) {
			t.Errorf("the page is %s", shown.Body)
		}
	})
}

func TestBulk_Delete_RemovesOnlyFinishedTasksThatMatch(t *testing.T) {
	store, waits := memory.New(), full("a-waits", task.Queued)
	waits.Deadline = time.Now().Add(time.Hour)
	storetest.Write(t, store, storetest.New(waits), storetest.New(full("a-failed", task.Failed)), storetest.New(full("b-failed", task.Failed)))
	s := open(t, store, nil)
	if _, _, text := s.get("bulk?do=delete&id=a-"); !strings.Contains(text, "would be deleted: 1.") {
		t.Errorf("the dry run: %s", text)
	}
	if _, _, text := s.post("bulk", "do", "delete", "id", "a-"); !strings.Contains(text, "Tasks deleted: 1.") {
		t.Errorf("after deleting: %s", text)
	}
	for id, want := range map[string]int{"a-failed": http.StatusNotFound, "a-waits": http.StatusOK, "b-failed": http.StatusOK} {
		if code, _, _ := s.get("tasks/" + id); code != want {
			t.Errorf("%s: status %d, want %d", id, code, want)
		}
	}
}

func TestBulk_TasksAreLeftOut_CountsThemBeforeAndAfter(t *testing.T) {
	s := open(t, memory.New(), nil)
	s.enqueue("", &pb.EnqueueTask{TaskId: "a", Function: "f"}, &pb.EnqueueTask{TaskId: "b", Function: "f", After: &pb.After{TaskIds: []string{"a"}}})
	s.post("bulk", "do", "cancel", "function", "f")
	s.post("bulk", "do", "delete", "id", "a")
	_, _, page := s.get("bulk?do=retry&function=f")
	shows(t, page, "you may not submit them: 1.")
	_, _, page = s.post("bulk", "do", "retry", "function", "f")
	shows(t, page, "Tasks queued again: 0.", "you may not submit them: 1.")
}

func TestBulk_Slips_AreRefusedByName(t *testing.T) {
	s := open(t, memory.New(), nil)
	s.enqueue("", &pb.EnqueueTask{TaskId: "a", Function: "f"})
	for _, c := range []struct{ path, name, value, want string }{
		{"bulk", "key", "", "is empty"},
		{"bulk", "to", " ", "is empty"},
		{"bulk?function=g", "id", "a", "several values"},
		{"bulk", "metadata", "a=1 a=2", "several values"},
		{"bulk", "id_prefix", "b", "id_prefix"},
		{"bulk?ownr=b", "id", "a", "ownr"},
		{"bulk?dry_run=1", "id", "a", "dry run"},
		{"tasks/a/cancel", "dryRun", "on", "dry run"},
	} {
		_, _, page := s.post(c.path, "do", "cancel", "function", "f", c.name, c.value)
		shows(t, page, c.want)
	}
	_, _, page := s.get("bulk?do=cancel&function=f&key=")
	shows(t, page, "is empty")
	_, _, page = s.post("bulk?function=f", "do", "cancel", "function", "f")
	shows(t, page, "cancelled: 1.")
}
