package server

import (
	"bytes"
	"context"
	"encoding/hex"
	"errors"
	"fmt"
	"maps"
	"slices"
	"strings"
	"sync"
	"testing"
	"time"

	"google.golang.org/grpc/codes"
	"google.golang.org/grpc/metadata"
	"google.golang.org/grpc/status"
	"google.golang.org/protobuf/types/known/emptypb"

	pb "reparto/gen/reparto/v1"
	"reparto/internal/core/task"
	"reparto/internal/store/memory"
	"reparto/internal/test/testkit"
	"reparto/internal/test/testkit/servers"
	"reparto/worker"
)

const callersKey = "Bearer key-of-the-caller"

// bank is a cluster of two balancers, with a service that notes the authorization of each call.
type bank struct {
	t     *testing.T
	a, b  *linked
	tasks pb.TaskServiceClient // of b
	store *memory.Store

	mu   sync.Mutex
	seen []string
}

// eachBank runs a test with the content of waiting tasks in memory, and with that only in the store.
func eachBank(t *testing.T, o Options, test func(*testing.T, *bank)) {
	t.Helper()
	for name, resident := range map[string]int{"resident": 0, "absent": 1} {
		t.Run(name, func(t *testing.T) {
			simulate(t, func(t *testing.T, s *site) {
				o.Dispatch.Balance.MaxResident = resident
				k := &bank{t: t}
				k.a, k.b = s.pair(o)
				k.tasks = pb.NewTaskServiceClient(k.b.conn)
				k.store = k.a.s.o.Cluster.Store.(sharedMemory).Store
				for _, b := range []*linked{k.a, k.b} { // so that the method is known
					leave := b.work(worker.Handlers{chargeMethod: k.decline}, 1)
					time.Sleep(time.Second)
					leave()
				}
				test(t, k)
			})
		})
	}
}

func (k *bank) decline(_ context.Context, t worker.Task) ([]byte, error) {
	k.mu.Lock()
	defer k.mu.Unlock()
	k.seen = append(k.seen, t.Metadata[task.AuthorizationKey])
	return nil, errors.New("declined")
}

func (k *bank) open() {
	k.a.work(worker.Handlers{chargeMethod: k.decline}, 1)
	k.b.work(worker.Handlers{chargeMethod: k.decline}, 1)
}

// call calls the method with a task ID, and waits for at most this long.
func (k *bank) call(at *linked, id string, patience time.Duration, authorization ...string) error {
	ctx, cancel := context.WithTimeout(k.t.Context(), patience)
	defer cancel()
	md := metadata.MD{"reparto-task-id": {id}, "region": {"eu"}, "authorization": authorization}
	return at.conn.Invoke(metadata.NewOutgoingContext(ctx, md), chargeMethod, &emptypb.Empty{}, &emptypb.Empty{})
}

func (k *bank) wantSeen(want ...string) {
	k.t.Helper()
	k.mu.Lock()
	defer k.mu.Unlock()
	if !slices.Equal(k.seen, want) {
		k.t.Errorf("the service has seen %q, want %q", k.seen, want)
	}
}

func (k *bank) wantStored(id string, state task.State, hasKey bool) {
	k.t.Helper()
	r, err := k.store.Get(k.t.Context(), id)
	if r == nil || r.State != state || strings.Contains(fmt.Sprint(r.Metadata), callersKey) != hasKey {
		k.t.Fatalf("the store has %+v, %v; want %v, and the authorization: %v", r, err, state, hasKey)
	}
}

// wantHidden reads the task at both balancers.
func (k *bank) wantHidden(id string) {
	k.t.Helper()
	for _, b := range []*linked{k.a, k.b} {
		req := &pb.GetTaskRequest{TaskId: id, View: pb.TaskView_TASK_VIEW_FULL, Options: true}
		got, err := pb.NewTaskServiceClient(b.conn).GetTask(k.t.Context(), req)
		want := map[string]string{"rpc:region": "eu", task.WithheldKey: "withheld"}
		if !maps.Equal(got.GetTask().GetMetadata(), want) || strings.Contains(got.String(), callersKey) {
			k.t.Errorf("GetTask returns %v, %v", got, err)
		}
	}
}

func (k *bank) retry(id string) error {
	_, err := k.tasks.RetryTask(k.t.Context(), &pb.RetryTaskRequest{TaskId: id})
	return err
}

func (k *bank) cancel(id string) {
	k.t.Helper()
	if _, err := k.tasks.CancelTask(k.t.Context(), &pb.CancelTaskRequest{TaskId: id}); err != nil {
		k.t.Fatal(err)
	}
}

func wantStatus(t *testing.T, err error, code codes.Code, text string) {
	t.Helper()
	if status.Code(err) != code || !strings.Contains(status.Convert(err).Message(), text) {
		t.Errorf("got %v; want %v with %q", err, code, text)
	}
}

func TestStoredCall_WithAuthorization_HidesItAndErasesItWithTheOutcome(t *testing.T) {
	eachBank(t, Options{}, func(t *testing.T, k *bank) {
		wantStatus(t, k.call(k.a, "c", time.Second, callersKey, callersKey+"-2"), codes.DeadlineExceeded, "")
		k.wantStored("c", task.Queued, true)
		k.wantHidden("c")
		for _, key := range []string{task.AuthorizationKey, task.WithheldKey} {
			filter := &pb.TaskFilter{Metadata: map[string]string{key: callersKey}}
			_, err := k.tasks.ListTasks(t.Context(), &pb.ListTasksRequest{Filter: filter})
			wantStatus(t, err, codes.InvalidArgument, "never shown")
		}

		k.open()

		for range 2 { // while it runs, and after its end
			wantStatus(t, k.call(k.b, "c", time.Minute, callersKey, callersKey+"-2"), codes.Unknown, "declined")
		}
		wantStatus(t, k.call(k.b, "c", time.Minute, "Bearer another"), codes.AlreadyExists, "")
		wantStatus(t, k.call(k.b, "c", time.Minute), codes.AlreadyExists, "")
		k.wantStored("c", task.Failed, false)
		k.wantHidden("c")
		wantStatus(t, k.retry("c"), codes.FailedPrecondition, "let its caller call again")
		k.wantSeen(callersKey)
	})
}

func TestStoredCall_RepeatedAfterItWasCancelled_RunsWithTheAuthorization(t *testing.T) {
	eachBank(t, Options{}, func(t *testing.T, k *bank) {
		wantStatus(t, k.call(k.a, "c", time.Second, callersKey), codes.DeadlineExceeded, "")
		k.cancel("c")
		k.wantStored("c", task.Cancelled, false)

		wantStatus(t, k.call(k.b, "c", time.Second, callersKey), codes.DeadlineExceeded, "")

		k.wantStored("c", task.Queued, true) // for the balancer that may adopt it
		k.wantHidden("c")
		k.open()
		wantStatus(t, k.call(k.a, "c", time.Minute, callersKey), codes.Unknown, "declined")
		k.wantStored("c", task.Failed, false)
		k.wantSeen(callersKey)
	})
}

func TestStoredCall_BesideAnOlderBalancer_KeepsTheAuthorizationHidden(t *testing.T) {
	var o Options
	o.Dispatch.HasOlderPeer = func() bool { return true }
	eachBank(t, o, func(t *testing.T, k *bank) {
		wantStatus(t, k.call(k.a, "c", time.Second, callersKey), codes.DeadlineExceeded, "")
		k.cancel("c")

		k.wantStored("c", task.Cancelled, true)
		k.wantHidden("c")
		wantStatus(t, k.retry("c"), codes.FailedPrecondition, "let its caller call again")
		k.open()
		wantStatus(t, k.call(k.b, "c", time.Minute, callersKey), codes.Unknown, "declined")
		k.wantSeen(callersKey)
	})
}

func TestRetryTasks_CallsAndJobsOfAMethod_LeavesOutOnlyCallsWithAuthorization(t *testing.T) {
	eachBank(t, Options{}, func(t *testing.T, k *bank) {
		k.open()
		wantStatus(t, k.call(k.a, "with", time.Minute, callersKey), codes.Unknown, "declined")
		wantStatus(t, k.call(k.a, "without", time.Minute), codes.Unknown, "declined")
		job := &pb.EnqueueTask{
			TaskId: "job", Function: chargeMethod, MaxAttempts: 1,
			Metadata: map[string]string{"rpc:region": "eu", task.AuthorizationKey: callersKey},
			OnFinish: &pb.Callback{Function: "audit", Metadata: map[string]string{task.AuthorizationKey: callersKey}},
		}
		if _, err := k.tasks.Enqueue(t.Context(), &pb.EnqueueRequest{Tasks: []*pb.EnqueueTask{job}}); err != nil {
			t.Fatal(err)
		}
		time.Sleep(time.Second)
		k.wantHidden("job")

		for _, dry := range []bool{true, false} {
			req := &pb.RetryTasksRequest{Filter: &pb.TaskFilter{Function: chargeMethod}, DryRun: dry}
			got, err := k.tasks.RetryTasks(t.Context(), req)
			retried := got.GetChanged()
			if dry {
				retried = got.GetMatched()
			}
			if retried != 2 || got.GetRefused() != 1 {
				t.Errorf("with the dry run %v: %v, %v", dry, got, err)
			}
		}

		time.Sleep(time.Second)
		k.mu.Lock()
		slices.Sort(k.seen)
		k.mu.Unlock()
		k.wantSeen("", "", callersKey, callersKey, callersKey)
	})
}

func TestStoredCall_OnPostgres_IsInADumpWithoutItsAuthorization(t *testing.T) {
	testkit.Long(t)
	t.Parallel()
	db := servers.SharedPostgres(t)
	url := db.Database(t)
	k := &bank{t: t, a: namedBalancer(t, "a", Options{Store: url})}
	k.a.work(worker.Handlers{chargeMethod: k.decline}, 1)
	testkit.Eventually(t, "the worker offers the method", func() bool {
		m, _ := k.a.s.dispatch.FindMethod(chargeMethod)
		return m.Offered
	})

	wantStatus(t, k.call(k.a, "c", testkit.Patience, callersKey), codes.Unknown, "declined")

	k.wantSeen(callersKey)
	dump := db.Dump(t, url)
	has := func(text string) bool { return bytes.Contains(dump, hex.AppendEncode(nil, []byte(text))) }
	if has(callersKey) || !has("rpc:region") {
		t.Errorf("the dump has the authorization: %v, and other metadata: %v", has(callersKey), has("rpc:region"))
	}
}
