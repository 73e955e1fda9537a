package api_test

import (
	"context"
	"fmt"
	"os"
	"path/filepath"
	"sync"
	"sync/atomic"
	"testing"
	"testing/synctest"
	"time"

	"google.golang.org/grpc/codes"
	"google.golang.org/grpc/metadata"
	"google.golang.org/grpc/status"

	pb "reparto/gen/reparto/v1"
	"reparto/internal/api"
	"reparto/internal/api/auth"
	"reparto/internal/core/task"
	"reparto/internal/engine/dispatch"
	"reparto/internal/store/memory"
)

// hangingGets is a store whose Get can be made to last as long as its context.
type hangingGets struct {
	*memory.Store
	hangs atomic.Bool
}

func (s *hangingGets) Get(ctx context.Context, id string) (*task.Record, error) {
	if s.hangs.Load() {
		<-ctx.Done()
	}
	return s.Store.Get(ctx, id)
}

func TestOpenCalls_RightToSeeTheTaskIsTaken_EndWithinASecond(t *testing.T) {
	for _, right := range []string{"observe: true", "answer: [approve]"} {
		file := filepath.Join(t.TempDir(), "auth.yaml")
		synctest.Test(t, func(t *testing.T) {
			shop, shopHash := auth.NewToken()
			guest, guestHash := auth.NewToken()
			grant := func(right string) {
				text := fmt.Sprintf("principals:\n- {name: shop, tokens: [%q], submit: ['*']}\n- {name: guest, tokens: [%q], submit: [f], %s}\n", shopHash, guestHash, right)
				if err := os.WriteFile(file, []byte(text), 0o600); err != nil {
					t.Fatal(err)
				}
			}
			grant(right)
			directory, err := auth.Open(file, auth.Options{Interval: 50 * time.Millisecond})
			if err != nil {
				t.Fatal(err)
			}
			store := &hangingGets{Store: memory.New()}
			h := serve(t, dispatch.Options{Store: store}, api.Options{Directory: directory})
			var running sync.WaitGroup
			defer running.Wait()
			ctx, cancel := context.WithTimeout(h.ctx, 2*time.Second)
			defer cancel()
			running.Go(func() { _ = directory.Run(ctx) })
			as := func(token string) context.Context {
				return metadata.AppendToOutgoingContext(ctx, "authorization", "Bearer "+token)
			}
			for token, one := range map[string]*pb.EnqueueTask{shop: {TaskId: "theirs", Function: "approve", Manual: true}, guest: {TaskId: "own", Function: "f"}} {
				if _, err := h.tasks.Enqueue(as(token), &pb.EnqueueRequest{Tasks: []*pb.EnqueueTask{one}}); err != nil {
					t.Fatal(err)
				}
			}
			var ended sync.Map
			for _, id := range []string{"theirs", "own"} {
				running.Go(func() {
					_, err := h.tasks.WaitTask(as(guest), &pb.WaitTaskRequest{TaskId: id})
					ended.Store("wait "+id, status.Code(err) == codes.NotFound)
				})
				running.Go(func() {
					stream, err := h.tasks.WatchTasks(as(guest), &pb.WatchTasksRequest{TaskIds: []string{id}})
					var last *pb.WatchTasksResponse
					for err == nil {
						var resp *pb.WatchTasksResponse
						if resp, err = stream.Recv(); err == nil {
							last = resp
						}
					}
					ended.Store("watch "+id, last.GetTask().GetTaskId() == id && last.GetTask().GetState() == 0)
				})
			}
			synctest.Wait()
			ended.Range(func(call, _ any) bool { t.Errorf("%s has ended with the right %s", call, right); return true })
			store.hangs.Store(true) // one goroutine checks all calls, so it must not read
			grant("monitor: true")
			time.Sleep(time.Second)
			for call, want := range map[string]any{"wait theirs": true, "watch theirs": true, "wait own": nil, "watch own": nil} {
				if got, _ := ended.Load(call); got != want {
					t.Errorf("without %s, %s has ended as if the task were gone: %v", right, call, got)
				}
			}
		})
	}
}
