package grpcport

import (
	"context"
	"os"
	"path/filepath"
	"strings"
	"testing"
	"testing/synctest"
	"time"

	"google.golang.org/grpc/metadata"

	pb "reparto/gen/reparto/v1"
	"reparto/internal/api"
	"reparto/internal/api/auth"
	"reparto/internal/engine/dispatch"
	"reparto/internal/test/testkit"
	"reparto/internal/test/testkit/apitest"
)

// ended waits until a session has ended, and returns the reasons of all ended sessions.
func (h *house) ended() (reasons []dispatch.EndReason) {
	h.t.Helper()
	testkit.Eventually(h.t, "a session ended", func() bool {
		reasons = nil
		for reason, n := range h.d.Measures().SessionsEnded {
			for range n {
				reasons = append(reasons, reason)
			}
		}
		return len(reasons) > 0
	})
	return reasons
}

// TestWork_EachEnd_HasItsReason: the way in which a worker ends its stream determines the
// reason of the session's end.
func TestWork_EachEnd_HasItsReason(t *testing.T) {
	type worker struct {
		*apitest.Worker
		h *house
	}
	holds := func(w *worker) {
		submitting(w.h, &pb.SubmitRequest{Function: "f"})
		w.Task()
	}
	leaves := func(w *worker) { _ = w.Stream.CloseSend() }
	for _, c := range []struct {
		name string
		do   func(w *worker, cancel func())
		want dispatch.EndReason
	}{
		{"closes its side", func(w *worker, _ func()) { leaves(w) }, dispatch.EndLeft},
		{"closes its side with a task", func(w *worker, _ func()) { holds(w); leaves(w) }, dispatch.EndBroken},
		{"drains and closes its side", func(w *worker, _ func()) {
			w.Send(&pb.WorkRequest{Drain: &pb.Drain{}})
			for f := w.Recv(); f.Drain == nil; f = w.Recv() {
			}
			leaves(w)
		}, dispatch.EndLeft},
		{"is asked to leave", func(w *worker, _ func()) {
			if _, err := w.h.admin.DrainWorker(w.h.ctx, &pb.DrainWorkerRequest{WorkerId: "w"}); err != nil {
				w.h.t.Fatal(err)
			}
			for f := w.Recv(); !f.GetDrain().GetLeave(); f = w.Recv() {
			}
			leaves(w)
		}, dispatch.EndDrained},
		{"cancels its stream", func(w *worker, cancel func()) { cancel() }, dispatch.EndBroken},
		{"cancels its stream with a task", func(w *worker, cancel func()) { holds(w); cancel() }, dispatch.EndBroken},
		{"registers twice", func(w *worker, _ func()) {
			w.Send(&pb.WorkRequest{Register: &pb.Register{WorkerId: "w", Slots: 1, Functions: []string{"f"}}})
		}, dispatch.EndRefused},
		{"comes a second time", func(w *worker, _ func()) { w.h.worker("w", 1, "f") }, dispatch.EndReplaced},
		{"is silent", func(w *worker, _ func()) { w.Send(&pb.WorkRequest{Heartbeat: &pb.Heartbeat{}}) }, dispatch.EndSilent},
		{"loses its balancer", func(w *worker, _ func()) { w.h.d.Close() }, dispatch.EndStopping},
		{"leaves a balancer that stops", func(w *worker, _ func()) {
			drained := make(chan error, 1)
			go func() { drained <- w.h.s.Drain(w.h.ctx) }()
			for f := w.Recv(); f.Drain == nil; f = w.Recv() {
			}
			leaves(w)
			if err := <-drained; err != nil {
				w.h.t.Error(err)
			}
		}, dispatch.EndStopping},
	} {
		t.Run(c.name, func(t *testing.T) {
			o := dispatch.Options{Heartbeat: time.Hour}
			if c.want == dispatch.EndSilent {
				o.Heartbeat = 10 * time.Millisecond
			}
			h := serve(t, o, api.Options{})
			ctx, cancel := context.WithCancel(h.ctx)
			defer cancel()
			stream, err := h.work.Work(ctx)
			if err != nil {
				t.Fatal(err)
			}
			w := &worker{&apitest.Worker{T: h.t, Stream: stream}, h}
			w.Send(&pb.WorkRequest{Register: &pb.Register{WorkerId: "w", Slots: 1, Functions: []string{"f"}}})
			if _, err := stream.Recv(); err != nil {
				t.Fatal(err)
			}
			c.do(w, cancel)
			if got := h.ended(); len(got) != 1 || got[0] != c.want {
				t.Errorf("it ended as %v, want %s", got, c.want)
			}
		})
	}
}

// TestWork_PrincipalGone_IsRefused: a session ends as refused when its principal loses
// the right to work, over gRPC and within the process.
func TestWork_PrincipalGone_IsRefused(t *testing.T) {
	for name, session := range map[string]func(h *house, token string) error{
		"stream": func(h *house, token string) error {
			stream, err := h.work.Work(metadata.AppendToOutgoingContext(h.ctx, "authorization", "Bearer "+token))
			if err != nil {
				return err
			}
			w := &apitest.Worker{T: h.t, Stream: stream}
			w.Send(&pb.WorkRequest{Register: &pb.Register{WorkerId: "w", Slots: 1, Functions: []string{"f"}}})
			return w.End()
		},
		"local": func(h *house, _ string) error {
			return h.s.services.Local().Work(h.ctx, &pb.Register{Slots: 1, Functions: []string{"f"}}, func(ctx context.Context, _ dispatch.Session) error {
				<-ctx.Done()
				return ctx.Err()
			})
		},
	} {
		t.Run(name, func(t *testing.T) {
			token, hash := auth.NewToken()
			file := filepath.Join(t.TempDir(), "auth.yaml")
			write := func(work string) {
				yaml := "principals:\n  - {name: p, tokens: [" + hash + "], submit: [f], work: [" + work + "]}\n"
				if err := os.WriteFile(file, []byte(yaml), 0o600); err != nil {
					t.Fatal(err)
				}
			}
			write("f")
			dir, err := auth.Open(file, auth.Options{Interval: time.Millisecond})
			if err != nil {
				t.Fatal(err)
			}
			h := serve(t, dispatch.Options{}, api.Options{Directory: dir, LocalPrincipal: "p"})
			watching := make(chan struct{})
			ctx, cancel := context.WithCancel(h.ctx)
			go func() {
				defer close(watching)
				_ = dir.Run(ctx) // ends with ctx
			}()
			defer func() {
				cancel()
				<-watching
			}()
			over := make(chan error, 1)
			go func() { over <- session(h, token) }()
			testkit.Eventually(h.t, "the worker is there", func() bool { return h.d.Info().Sessions == 1 })
			write("other")
			if err := <-over; err == nil || !strings.Contains(err.Error(), "may not work for function f") {
				t.Errorf("its end is %v, want that it may not work any more", err)
			}
			if got := h.ended(); len(got) != 1 || got[0] != dispatch.EndRefused {
				t.Errorf("it ended as %v, want refused", got)
			}
		})
	}
}

func TestListFunctions_LostAttempts_AreCounted(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		h := serve(t, dispatch.Options{}, api.Options{})
		ctx, cancel := context.WithCancel(h.ctx)
		defer cancel()
		stream, err := h.work.Work(ctx)
		if err != nil {
			t.Fatal(err)
		}
		w := &apitest.Worker{T: h.t, Stream: stream}
		w.Send(&pb.WorkRequest{Register: &pb.Register{WorkerId: "w", Slots: 1, Functions: []string{"f"}}})
		submitting(h, &pb.SubmitRequest{Function: "f"})
		w.Task()
		lost := func() int64 {
			resp, err := h.admin.ListFunctions(h.ctx, &pb.ListFunctionsRequest{})
			if err != nil || len(resp.GetFunctions()) != 1 {
				t.Fatalf("%v, %v", resp, err)
			}
			return resp.Functions[0].GetLost()
		}
		if n := lost(); n != 0 {
			t.Errorf("%d attempts are lost while the worker is there", n)
		}
		cancel()
		testkit.Eventually(h.t, "the attempt is lost", func() bool { return lost() == 1 })
	})
}
