package commands

import (
	"bytes"
	"context"
	"encoding/json"
	"errors"
	"fmt"
	"regexp"
	"strings"
	"testing"
	"time"

	"google.golang.org/grpc"
	"google.golang.org/grpc/credentials/insecure"

	pb "reparto/gen/reparto/v1"
	"reparto/internal/cli"
	"reparto/internal/engine/dispatch"
	"reparto/internal/test/testkit"
	"reparto/internal/test/testkit/grpconly"
	"reparto/worker"
)

// asked runs the command line and returns its output.
func (b *balancer) asked(t *testing.T, stdin string, args ...string) (code int, stdout, stderr string) {
	t.Helper()
	ctx, cancel := context.WithTimeout(t.Context(), maxWait)
	defer cancel()
	var out, errs bytes.Buffer
	args = append([]string{args[0], "--balancer", b.address}, args[1:]...)
	code = Run(ctx, args, strings.NewReader(stdin), &out, &errs)
	return code, out.String(), errs.String()
}

// want runs the command line and checks its exit code and its output, which must match
// pattern.
func (b *balancer) want(t *testing.T, code int, pattern string, args ...string) string {
	t.Helper()
	got, out, errs := b.asked(t, "", args...)
	if got != code || !regexp.MustCompile("(?s)^"+pattern+"$").MatchString(out+errs) {
		t.Fatalf("client %v: exit code %d, want %d\n%s%s\nwant %s", args, got, code, out, errs, pattern)
	}
	return strings.TrimSpace(out)
}

func TestDurableTask_EachCommand_ShowsItsState(t *testing.T) {
	b := startBalancer(t, worker.Handlers{
		"bad": func(context.Context, worker.Task) ([]byte, error) { return nil, errors.New("no \x1b[31mgood") },
	})
	id := b.want(t, 0, `[0-9a-f-]{36}\n`, "enqueue", "sum", "1,2,3,4,5")
	b.want(t, 0, `15\n`, "wait", id)
	b.want(t, 0, `id +`+id+`\nfunction +sum\nstate +SUCCEEDED\n.*payload +1,2,3,4,5 \(9 bytes\)\nresult +15 \(2 bytes\)\n\nATTEMPT .*\n1 +w1 .*result\n`, "get", id)
	b.want(t, 0, id+` SUCCEEDED: .*\n`, "explain", id)
	b.want(t, 1, `.*the task has succeeded.*\n`, "retry", id)

	bad := b.want(t, 0, `.*`, "enqueue", "bad", "x")
	b.want(t, 1, `ERROR: no \\x1b\[31mgood\n`, "wait", bad)
	b.want(t, 0, `ID .*\n`+bad+` +bad +FAILED .*no \\x1b\[31mgood\n`, "list", "--state", "failed")
	b.want(t, 0, bad+` (QUEUED|RUNNING)\n`, "retry", bad)
	b.want(t, 1, `ERROR: .*`, "wait", bad)

	later := b.want(t, 0, `later\n`, "enqueue", "--id", "later", "--delay", "1h", "--priority", "1", "sum", "1")
	b.want(t, 0, `later SCHEDULED: .*delayed until.*\n`, "explain", later)
	b.want(t, 1, `client wait: later: the task is still SCHEDULED after 1ms.*`, "wait", "--timeout", "1ms", later)
	b.want(t, 0, `later CANCELLED\n`, "cancel", later)
	b.want(t, 1, `client get: nobody: no such task.*\n`, "get", "nobody")
	b.want(t, 1, `.*nobody: no such task.*`, "get", id, "nobody")
	b.want(t, 1, `task 1: priority: is 9.*`, "enqueue", "--priority", "9", "sum", "1")
	b.want(t, 2, `.*--run-at is "soon".*`, "enqueue", "--run-at", "soon", "sum", "1")
	b.want(t, 2, `.*page_token.*|.*limit.*`, "list", "--limit", "-1")
}

// If an ID exists already, enqueue prints the task's state. With --retry-ended it runs
// the task again if that ended without success.
func TestEnqueue_Existing_SaysSo(t *testing.T) {
	b := startBalancer(t, worker.Handlers{
		"bad": func(context.Context, worker.Task) ([]byte, error) { return nil, errors.New("bad") },
	})
	b.want(t, 0, `later\n`, "enqueue", "--id", "later", "--delay", "1h", "sum", "1")
	b.want(t, 0, `later\ntask 1: later existed already: it is SCHEDULED for \S+Z\n`, "enqueue", "--id", "later", "sum", "1")
	b.want(t, 0, `\{.*"existed": ?true.*"state": ?"SCHEDULED".*"run_at": ?"\S+Z".*`, "enqueue", "--output", "json", "--id", "later", "sum", "1")
	b.want(t, 0, `.*`, "cancel", "later")
	b.want(t, 0, `later\ntask 1: later existed already: it is CANCELLED and does not run again; --retry-ended runs it again\n`, "enqueue", "--id", "later", "sum", "1")
	b.want(t, 0, `1\ntask 1: later existed already: it was CANCELLED and runs again\n`, "enqueue", "--retry-ended", "--wait", "--id", "later", "sum", "1")
	b.want(t, 0, `later\ntask 1: later existed already: it is SUCCEEDED\n`, "enqueue", "--retry-ended", "--id", "later", "sum", "1")

	b.want(t, 0, `bad\n`, "enqueue", "--id", "bad", "bad", "x")
	b.want(t, 1, `ERROR: bad\n`, "wait", "bad")
	b.want(t, 1, `ERROR: bad\ntask 1: bad existed already: it was FAILED and runs again\n`, "enqueue", "--retry-ended", "--wait", "--id", "bad", "bad", "x")
	b.want(t, 1, `task 1: bad: the task id is in use .*\n`, "enqueue", "--retry-ended", "--id", "bad", "bad", "other content")
}

// The outcomes have the order of the tasks, also around one that is refused.
func TestEnqueueWait_OneRefused_KeepsTheOrder(t *testing.T) {
	b := startBalancer(t, nil)
	b.want(t, cli.OK, `own-2\n`, "enqueue", "--id", "own-2", "sum", "7")
	code, out, errs := b.asked(t, "1\n2\n3\n4\n", "enqueue", "--wait", "--id", "own", "sum", "-")
	if code != cli.Failed || out != "1\n\n3\n4\n" || !strings.HasPrefix(errs, "task 2: own-2: the task id is in use") {
		t.Errorf("exit code %d, printed %q and %q", code, out, errs)
	}
}

func TestEnqueue_Refused_PrintsNoID(t *testing.T) {
	b := startBalancer(t, nil)
	code, out, errs := b.asked(t, "1\n", "enqueue", "--id", "own", "--max-attempts", "1000", "sum", "-")
	if code != cli.Failed || out != "\n" || !strings.HasPrefix(errs, "task 1: ") {
		t.Errorf("exit code %d, printed %q and %q; want an empty line and the reason", code, out, errs)
	}
}

func TestEnqueue_StandardInput_StoresEachLine(t *testing.T) {
	b := startBalancer(t, nil)
	var lines strings.Builder
	for range 2500 { // three batches
		lines.WriteString("1,2\n")
	}
	code, out, errs := b.asked(t, lines.String(), "enqueue", "--id", "many", "sum", "-")
	if got := strings.Fields(out); code != 0 || len(got) != 2500 || got[0] != "many-1" || got[2499] != "many-2500" {
		t.Fatalf("exit code %d, %d ids, %s", code, len(got), errs)
	}
	if code, out, errs = b.asked(t, "1,2\n3,4\n", "enqueue", "--wait", "sum", "-"); code != 0 || out != "3\n7\n" {
		t.Fatalf("exit code %d, %q, %s", code, out, errs)
	}
	code, out, _ = b.asked(t, "", "list", "--limit", "0", "--output", "json")
	if n := strings.Count(out, "\n"); code != 0 || n != 2502 {
		t.Fatalf("exit code %d, %d tasks listed, want 2502", code, n)
	}
	for line := range strings.Lines(out) {
		var task struct {
			Function string `json:"function"`
		}
		if err := json.Unmarshal([]byte(line), &task); err != nil || task.Function != "sum" {
			t.Fatalf("%q: %v", line, err)
		}
	}
	if _, out, _ = b.asked(t, "", "list", "--limit", "7"); strings.Count(out, "\n") != 8 {
		t.Fatalf("a limit of 7 lists\n%s", out)
	}
}

func TestOperate_FunctionsAndWorkers_AreListedPausedAndDrained(t *testing.T) {
	b := startBalancer(t, nil)
	deadline := time.Now().Add(maxWait)
	for !strings.Contains(b.want(t, 0, `WORKER.*`, "workers"), "w1 ") {
		if time.Now().After(deadline) {
			t.Fatal("the worker does not show")
		}
	}
	b.want(t, 0, `sum is paused\n`, "pause", "sum")
	b.want(t, 0, `sum was paused already\n`, "pause", "sum")
	id := b.want(t, 0, `.*`, "enqueue", "sum", "1,1")
	b.want(t, 0, `.*paused.*`, "explain", id)
	b.want(t, 0, `FUNCTION.*\nsum +paused +1 .*`, "functions")
	b.want(t, 0, `sum is resumed\n`, "resume", "sum")
	b.want(t, 0, `2\n`, "wait", id)
	b.want(t, 0, `w1 disconnects when its tasks are finished\n`, "drain", "w1")
	b.want(t, 1, `.*no worker of that id.*`, "drain", "nobody")
	b.want(t, 2, `.*requires at least 1 arg.*`, "pause")
}

func TestGet_TaskAtThePayloadLimit_IsShown(t *testing.T) {
	b := startBalancer(t, nil)
	code, out, errs := b.asked(t, strings.Repeat("x", 3<<20)+"\n", "enqueue", "echo", "-")
	if code != 0 {
		t.Fatal(out, errs)
	}
	id := strings.TrimSpace(out)
	if code, out, errs = b.asked(t, "", "wait", id); code != 0 || len(out) != 3<<20+1 {
		t.Fatalf("exit code %d, %d bytes, %s", code, len(out), errs)
	}
	b.want(t, 0, `.*payload .*\(3145728 bytes\)\nresult .*\(3145728 bytes\)\n.*`, "get", id)
}

func TestPause_HelpTellsOfThePrefetch(t *testing.T) {
	b := startBalancer(t, nil)
	b.want(t, 0, `pause makes .*prefetch may\s+start after the pause.*`, "pause", "--help")
}

// The list of a hundred large workers exceeds gRPC's default limit for received messages.
func TestWorkers_MoreThanAMessage_AreListed(t *testing.T) {
	testkit.Long(t)
	t.Parallel()
	b := &balancer{address: grpconly.Start(t, "127.0.0.1:0", dispatch.Options{Heartbeat: time.Hour}).Address} // the workers are silent
	conn, err := grpc.NewClient(b.address, grpc.WithTransportCredentials(insecure.NewCredentials()))
	if err != nil {
		t.Fatal(err)
	}
	defer conn.Close()
	functions := make([]string, 256)
	for i := range functions {
		functions[i] = fmt.Sprintf("%0128d", i)
	}
	ctx, cancel := context.WithTimeout(t.Context(), time.Minute)
	defer cancel()
	for i := range 100 {
		stream, err := pb.NewWorkerServiceClient(conn).Work(ctx)
		if err != nil {
			t.Fatal(err)
		}
		err = stream.Send(&pb.WorkRequest{Register: &pb.Register{
			WorkerId: fmt.Sprint("large", i), Slots: 1, Functions: functions, Labels: map[string]string{"k": strings.Repeat("v", 16<<10-1)},
		}})
		if err != nil {
			t.Fatal(err)
		}
		if _, err := stream.Recv(); err != nil {
			t.Fatal(err)
		}
	}
	for _, args := range [][]string{{"workers"}, {"workers", "--output", "json"}, {"top", "--once"}, {"top", "--output", "json"}} {
		code, out, errs := b.asked(t, "", args...)
		shown := 0
		for i := range 100 {
			if strings.Contains(out, fmt.Sprintf("large%d ", i)) || strings.Contains(out, fmt.Sprintf("%q", fmt.Sprint("large", i))) {
				shown++
			}
		}
		if code != 0 || shown != 100 {
			t.Errorf("%v: exit code %d, %d workers, %s", args, code, shown, errs)
		}
	}
}
