package commands

import (
	"encoding/json"
	"strings"
	"testing"

	rpccode "google.golang.org/genproto/googleapis/rpc/code"
	healthpb "google.golang.org/grpc/health/grpc_health_v1"
	"google.golang.org/protobuf/proto"
	"google.golang.org/protobuf/reflect/protoreflect"

	pb "reparto/gen/reparto/v1"
	"reparto/internal/cli"
)

// The JSON output of each command has the field names, states and codes of the contract.
func TestJSONOutput_EveryCommand_FollowsTheContract(t *testing.T) {
	b := startBalancer(t, nil)
	b.report(t, "a1", textClient("203.0.113.7", 1, 2, age2))
	for _, c := range []struct {
		args string
		code int
		is   proto.Message
	}{
		{"enqueue --id good sum 1,2", cli.OK, &pb.Enqueued{}},
		{"enqueue --id good sum 3", cli.Failed, &pb.Enqueued{}},
		{"enqueue --id later --delay 1h sum 1", cli.OK, &pb.Enqueued{}},
		{"enqueue --wait --id bad sum x", cli.Failed, &pb.Task{}},
		{"wait good", cli.OK, &pb.Task{}},
		{"get bad", cli.OK, &pb.Task{}},
		{"explain later", cli.OK, &pb.ExplainTaskResponse{}},
		{"cancel later", cli.OK, &pb.Task{}},
		{"get later", cli.OK, &pb.Task{}},
		{"list", cli.OK, &pb.Task{}},
		{"retry later", cli.OK, &pb.Task{}},
		{"submit sum 1", cli.OK, &pb.StreamOutcome{}},
		{"submit sum x", cli.Failed, &pb.StreamOutcome{}},
		{"submit --fail-fast smu x", cli.Failed, &pb.StreamOutcome{}},
		{"workers", cli.OK, &pb.Worker{}},
		{"functions limits idle --rate 1/m --key-weight a=2 --on-limit keep-latest --admit would-meet-deadline", cli.OK, &pb.GetFunctionLimitsResponse{}},
		{"enqueue --key a idle 1", cli.OK, &pb.Enqueued{}},
		{"functions keys idle", cli.OK, &pb.Key{}},
		{"functions", cli.OK, &pb.Function{}},
		{"legacy", cli.OK, &pb.TextPeer{}},
		{"pause sum", cli.OK, &pb.PauseFunctionResponse{}},
		{"resume sum", cli.OK, &pb.ResumeFunctionResponse{}},
		{"health", cli.OK, &healthpb.HealthCheckResponse{}},
		{"drain w1", cli.OK, &pb.DrainWorkerResponse{}},
	} {
		args := strings.Fields(c.args)
		code, out, errs := b.asked(t, "", append([]string{args[0], "--output", "json"}, args[1:]...)...)
		if code != c.code || out == "" {
			t.Errorf("%s: exit code %d, stdout %q, stderr %q", c.args, code, out, errs)
		}
		for line := range strings.Lines(out) {
			var got map[string]any
			if err := json.Unmarshal([]byte(line), &got); err != nil {
				t.Fatalf("%s: %v in %s", c.args, err, line)
			}
			if args[0] == "submit" {
				delete(got, "function") // the command adds it
			}
			if e, ok := got["error"].(map[string]any); ok {
				delete(e, "retry") // likewise
			}
			wantFields(t, c.args, c.is.ProtoReflect().Descriptor(), got)
		}
	}
}

func wantFields(t *testing.T, where string, message protoreflect.MessageDescriptor, got map[string]any) {
	t.Helper()
	for name, value := range got {
		where := where + " ." + name
		field := message.Fields().ByName(protoreflect.Name(name))
		if field == nil {
			t.Errorf("%s: %s has no such field", where, message.Name())
			continue
		}
		all, list := value.([]any)
		if !list {
			all = []any{value}
		}
		for _, v := range all {
			text, _ := v.(string)
			switch inner, object := v.(map[string]any); {
			case object && !field.IsMap():
				wantFields(t, where, field.Message(), inner)
			case field.Enum() != nil && enumValue(field.Enum(), text) == nil:
				t.Errorf("%s: %v is no value of %s", where, v, field.Enum().Name())
			case name == "code" && rpccode.Code_value[text] == 0:
				t.Errorf("%s: %v is no google.rpc.Code", where, v)
			}
		}
	}
}

// enumValue finds a value by its name without the enum's prefix, which the command leaves
// out.
func enumValue(enum protoreflect.EnumDescriptor, name string) protoreflect.EnumValueDescriptor {
	first := string(enum.Values().Get(0).Name()) // such as TASK_STATE_UNSPECIFIED
	prefix := strings.TrimSuffix(strings.TrimSuffix(first, "UNSPECIFIED"), "UNKNOWN")
	return enum.Values().ByName(protoreflect.Name(prefix + name))
}
