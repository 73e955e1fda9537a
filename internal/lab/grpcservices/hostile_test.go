package grpcservices

import (
	"reflect"
	"strings"
	"testing"

	"google.golang.org/grpc"
	"google.golang.org/grpc/codes"
	"google.golang.org/grpc/metadata"

	pb "reparto/gen/reparto/v1"
	"reparto/internal/api"
	"reparto/internal/border/grpcport"
	"reparto/internal/server"
	"reparto/internal/test/testkit"
)

func TestHostile(t *testing.T) { each(t, hostile) }

// answer answers the next assignment on a worker's stream, and returns its payload.
func (b *balancer) answer(w pb.WorkerService_WorkClient, r *pb.TaskResult) []byte {
	b.Helper()
	for {
		frame, err := w.Recv()
		b.wantError(err, codes.OK, "")
		if all := frame.AssignTasks; len(all) > 0 {
			r.TaskId, r.Attempt, r.Token = all[0].TaskId, all[0].Attempt, all[0].Token
			b.wantError(w.Send(&pb.WorkRequest{TaskResults: []*pb.TaskResult{r}}), codes.OK, "")
			return all[0].Payload
		}
	}
}

var hostile = map[string]func(*balancer){
	"a client names another principal": func(b *balancer) {
		b.serve(mirror)
		b.want(b.call(metadata.AppendToOutgoingContext(b.as("shop"), "reparto-principal", "root"), do, ""), "map[reparto-principal:[shop]]")
		tasks := pb.NewTaskServiceClient(b.conn)
		for _, key := range []string{"rpc:reparto-principal", "rpc:Reparto-Principal", "rpc:reparto-principal#2"} {
			forged := map[string]string{key: "root"}
			_, err := tasks.Submit(b.as("shop"), &pb.SubmitRequest{Function: do, Metadata: forged})
			b.wantError(err, codes.InvalidArgument, "METADATA")
			_, err = tasks.RunTask(b.as("shop"), &pb.RunTaskRequest{Task: &pb.EnqueueTask{TaskId: "t", Function: do, Metadata: forged}})
			b.wantError(err, codes.InvalidArgument, "METADATA")
		}
	},
	"a client repeats its token in other metadata": func(b *balancer) {
		b.serve(mirror)
		ctx := metadata.AppendToOutgoingContext(b.as("shop"), "x-api-key", "shop", "tag", "Bearer shop", "tag", "a")
		b.want(b.call(ctx, do, ""), "map[reparto-principal:[shop] tag:[a]]")
	},
	"a worker offers the balancer's services": func(b *balancer) {
		absent := []string{"/reparto.v1.TaskService/Future", "/grpc.health.v1.Health/Other", "/grpc.channelz.v1.Channelz/GetServers"}
		testkit.Register(b.ctx, b, b.conn, &pb.Register{Slots: 9, Functions: append(absent, pb.AdminService_ListWorkers_FullMethodName)})
		b.await(1, 0) // by ListWorkers
		for _, name := range absent {
			b.wantError(b.call(b.ctx, name, "").err, codes.Unimplemented, "UNKNOWN_METHOD")
			if resp, _ := b.request("POST", name, ""); resp.StatusCode != 404 {
				b.Errorf("%s by HTTP: %s", name, resp.Status)
			}
		}
		b.want(reply{text: b.health("grpc.channelz.v1.Channelz")}, "NotFound")
	},
	"invalid registrations": func(b *balancer) {
		for reason, r := range map[string]*pb.Register{"DESCRIPTORS": {Descriptors: []byte{0xff}}, "REPEATABLE_FUNCTIONS": {RepeatableFunctions: []string{get}}} {
			w, err := pb.NewWorkerServiceClient(b.conn).Work(b.ctx)
			b.wantError(err, codes.OK, "")
			r.Slots, r.Functions = 1, []string{do}
			w.Send(&pb.WorkRequest{Register: r})
			_, err = w.Recv()
			b.wantError(err, codes.InvalidArgument, reason)
		}
	},
	"answers": func(b *balancer) {
		w, _ := testkit.Register(b.ctx, b, b.conn, &pb.Register{Slots: 1, Functions: []string{do}})
		for _, c := range []struct {
			failure  *pb.Failure
			metadata map[string]string
			code     codes.Code
			reason   string
		}{
			{&pb.Failure{Reason: "INVENTED", Status: []byte{8, 0}, Retry: true}, nil, codes.Unknown, "INVENTED"},
			{&pb.Failure{Status: []byte{0xff}}, nil, codes.Unknown, "HANDLER_ERROR"},
			{&pb.Failure{Status: []byte{8, 99}}, nil, codes.Unknown, ""},
			{&pb.Failure{Status: make([]byte, 16<<10+1)}, nil, codes.ResourceExhausted, "METADATA_TOO_LARGE"},
			{&pb.Failure{Reason: "CANCELLED", Retry: true}, nil, codes.Unavailable, "WORKER_LOST"},
			{nil, map[string]string{"k": strings.Repeat("x", 16<<10)}, codes.ResourceExhausted, "METADATA_TOO_LARGE"},
			{nil, map[string]string{"rpc::status": "500", "rpc:A": "", "rpc:a": "\r\n", "rpc:x-accel-redirect": "/", "rpc-trailer:grpc-status": "5"}, codes.OK, ""},
		} {
			var header metadata.MD
			done := b.begin(b.ctx, do, "", grpc.Header(&header))
			b.answer(w, &pb.TaskResult{Failure: c.failure, ResultMetadata: c.metadata})
			b.wantError((<-done).err, c.code, c.reason)
			if delete(header, "grpc-accept-encoding"); c.code == codes.OK && !reflect.DeepEqual(header, metadata.Pairs("content-type", "application/grpc")) {
				b.Errorf("headers: %q", header)
			}
		}
		b.call(b.ctx, "/INVENTED.A/Do", "")
		b.request("POST", "/INVENTED.A/Do", "")
		if _, metrics := b.request("GET", "/metrics", ""); strings.Contains(metrics, "INVENTED") || !strings.Contains(metrics, `grpc_service="_workers"`) {
			b.Error("the metrics have a name that a peer chose, or lack the calls")
		}
	},
}

func TestCompressedMessage_ExpandsAThousandTimes_StaysWithinTheLimits(t *testing.T) {
	gzip, large := grpc.UseCompressor("gzip"), strings.Repeat("x", maxPayload/2)
	b := start(t, server.Options{RPC: grpcport.Options{IntakeLimit: 1 << 30}, API: api.Options{MaxMessage: 2 * maxPayload}})
	b.serve(echo)
	b.want(b.call(b.ctx, do, large, gzip), large)
	b.wantError(b.call(b.ctx, do, strings.Repeat(large, 20), gzip).err, codes.ResourceExhausted, "")
	b = start(t, server.Options{RPC: grpcport.Options{IntakeLimit: 1}}) // the heap is always full
	b.serve(echo)
	small := large[:32<<10-4]
	b.want(b.call(b.ctx, do, small, gzip), small)
	b.wantError(b.call(b.ctx, do, small+"x", gzip).err, codes.Internal, "")
}
