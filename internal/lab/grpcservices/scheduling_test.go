package grpcservices

import (
	"context"
	"strings"
	"testing"
	"time"

	"google.golang.org/grpc/codes"
	"google.golang.org/protobuf/proto"
	"google.golang.org/protobuf/types/known/wrapperspb"

	pb "reparto/gen/reparto/v1"
	"reparto/internal/api/limitform"
	"reparto/internal/core/task"
	"reparto/internal/test/testkit"
)

func TestScheduling(t *testing.T) { each(t, scheduling) }

// wantOrder queues a call for each value of a header, and checks in which order a worker with
// one slot gets them.
func (b *balancer) wantOrder(header, values, want string) {
	b.Helper()
	b.withdraw()
	all := strings.Fields(values)
	for i, v := range all {
		b.begin(b.with(header, v), do, v)
		b.await(0, i+1)
	}
	w, err := pb.NewWorkerServiceClient(b.conn).Work(b.ctx)
	b.wantError(err, codes.OK, "")
	b.wantError(w.Send(&pb.WorkRequest{Register: &pb.Register{Slots: 1, Functions: []string{do}}}), codes.OK, "")
	var got []string
	for range all {
		var in wrapperspb.StringValue
		b.wantError(proto.Unmarshal(b.answer(w, &pb.TaskResult{}), &in), codes.OK, "")
		got = append(got, in.Value)
	}
	b.want(reply{text: strings.Join(got, " ")}, want)
}

func (b *balancer) limit(l task.FunctionLimits) {
	b.Helper()
	_, err := pb.NewAdminServiceClient(b.conn).SetFunctionLimits(b.ctx, &pb.SetFunctionLimitsRequest{Function: do, Limits: limitform.ToWire(&l)})
	b.wantError(err, codes.OK, "")
}

func (b *balancer) key(key string) context.Context { return b.with("reparto-key", key) }

var scheduling = map[string]func(*balancer){
	"urgent calls go first": func(b *balancer) { b.wantOrder("reparto-priority", "5 3 1", "1 3 5") },
	"keys take turns":       func(b *balancer) { b.wantOrder("reparto-key", "a a a b b", "a b a b a") },
	"only the key at its rate is refused": func(b *balancer) {
		hourly := task.Rate{Count: 1, Per: time.Hour}
		b.serve(echo)
		b.limit(task.FunctionLimits{KeyRate: hourly, OnLimit: task.Refuse})
		b.want(b.call(b.key("a"), do, "x"), "x")
		b.wantError(b.call(b.key("a"), do, "x").err, codes.ResourceExhausted, "RATE_LIMITED")
		b.limit(task.FunctionLimits{KeyRate: hourly, Admit: task.AdmitInTime})
		b.wantError(b.call(b.key("a"), do, "x").err, codes.ResourceExhausted, "WOULD_MISS_DEADLINE")
		b.want(b.call(b.key("b"), do, "x"), "x")
	},
	"the latest call of a key runs after a lost one": func(b *balancer) {
		b.limit(task.FunctionLimits{KeyMaxRunning: 1, OnLimit: task.KeepLatest})
		began, kill := b.hang()
		lost := b.begin(b.key("a"), do, "")
		testkit.Receive(b, "it runs", began)
		b.serve(echo)
		replaced := b.begin(b.key("a"), do, "")
		b.await(2, 1)
		latest := b.begin(b.key("a"), do, "latest")
		b.wantError((<-replaced).err, codes.Canceled, "SUPERSEDED")
		kill()
		b.wantError((<-lost).err, codes.Unavailable, "WORKER_LOST")
		b.want(<-latest, "latest")
	},
}
