package server

import (
	"bufio"
	"context"
	"fmt"
	"os"
	"strings"
	"testing"

	"google.golang.org/grpc/codes"
	"google.golang.org/grpc/status"

	pb "reparto/gen/reparto/v1"
	"reparto/internal/api/auth"
	"reparto/internal/test/testkit"
)

// openCalls returns calls that stay open. Each function starts one and returns a function
// that waits for its end.
func (w *town) openCalls(ctx context.Context, id string) []struct {
	name  string
	begin func() (wait func() error)
} {
	tasks := pb.NewTaskServiceClient(w.conn)
	type call = struct {
		name  string
		begin func() (wait func() error)
	}
	// later runs a unary call in the background and returns once held returns true.
	later := func(held func() bool, do func() error) func() error {
		done := make(chan error, 1)
		go func() { done <- do() }() // ends with the call
		testkit.Eventually(w.t, "the call is open", held)
		return func() error { return <-done }
	}
	return []call{
		{"TaskService.Submit that waits", func() func() error {
			queued := w.s.dispatch.Info().Queued
			return later(func() bool { return w.s.dispatch.Info().Queued > queued }, func() error {
				_, err := tasks.Submit(ctx, &pb.SubmitRequest{Function: "slow"})
				return err
			})
		}},
		{"TaskService.StreamCall", func() func() error {
			queued := w.s.dispatch.Info().Queued
			return later(func() bool { return w.s.dispatch.Info().Queued > queued }, func() error {
				stream, err := tasks.StreamCall(ctx, &pb.SubmitRequest{Function: "slow"})
				for err == nil {
					_, err = stream.Recv()
				}
				return err
			})
		}},
		{"TaskService.SubmitStream", func() func() error {
			stream, err := tasks.SubmitStream(ctx)
			if err == nil {
				_, err = stream.Recv() // the first frame: limits
			}
			if err != nil {
				w.t.Fatal(err)
			}
			return func() error {
				_, err := stream.Recv()
				return err
			}
		}},
		{"TaskService.EnqueueStream", func() func() error {
			stream, err := tasks.EnqueueStream(ctx)
			if err == nil {
				_, err = stream.Recv() // the stream is open
			}
			if err != nil {
				w.t.Fatal(err)
			}
			return func() error {
				_, err := stream.Recv()
				return err
			}
		}},
		{"TaskService.WaitTask", func() func() error {
			return later(func() bool { return true }, func() error {
				_, err := tasks.WaitTask(ctx, &pb.WaitTaskRequest{TaskId: id})
				return err
			})
		}},
		{"WorkerService.Work", func() func() error {
			stream, _ := testkit.Register(ctx, w.t, w.conn, &pb.Register{WorkerId: "open", Slots: 1, Functions: []string{"other"}})
			return func() error {
				_, err := stream.Recv()
				return err
			}
		}},
	}
}

// change replaces the file with the result of edit.
func (w *town) change(edit func(string) string) {
	w.t.Helper()
	was, err := os.ReadFile(w.file)
	if err != nil {
		w.t.Fatal(err)
	}
	now := edit(string(was))
	if now == string(was) {
		w.t.Fatal("nothing changes")
	}
	w.write(now)
}

const both = `  - {name: both, tokens: [HASH], submit: ["**"], work: ["**"]}` + "\n"

// TestAccess_RightsChange_EndsOpenCallsAsDocumented compares which open calls end after a change of
// rights with the table of open requests in testdata/access.txt.
func TestAccess_RightsChange_EndsOpenCallsAsDocumented(t *testing.T) {
	simulate(t, func(t *testing.T, at *site) {
		var table strings.Builder
		table.WriteString("| open request | its token is revoked | it may do nothing any more | it may no longer do this | something else changes |\n|---|---|---|---|---|\n")
		results := map[string][]string{}
		var names []string
		for n, edit := range []func(string) string{
			func(s string) string {
				before, rest, _ := strings.Cut(s, "name: both, tokens: [")
				_, after, _ := strings.Cut(rest, "]")
				_, another := auth.NewToken()
				return before + "name: both, tokens: [\"" + another + "\"]" + after
			},
			func(s string) string {
				return strings.Replace(s, `submit: ["**"], work: ["**"]`, `administer: false`, 1)
			},
			func(s string) string {
				return strings.Replace(s, `submit: ["**"], work: ["**"]`, `submit: [sum], work: [sum]`, 1)
			},
			func(s string) string { return s + "  - {name: new, certificates: [new.example.com], submit: [sum]}\n" },
		} {
			w := at.town(textBoth)
			w.tokens["both"] = w.addBoth()
			testkit.Eventually(w.t, "the principal exists", func() bool { return w.s.auth.Principal("both") != nil })
			ctx, cancel := context.WithCancel(w.as("both"))
			resp, err := pb.NewTaskServiceClient(w.conn).Enqueue(ctx, &pb.EnqueueRequest{Tasks: []*pb.EnqueueTask{{Function: "slow"}}})
			if err != nil {
				t.Fatal(err)
			}
			var waits []func() error
			calls := w.openCalls(ctx, resp.Results[0].TaskId)
			for _, c := range calls {
				waits = append(waits, c.begin())
			}
			changed := w.s.auth.Changed()
			w.change(edit)
			select {
			case <-changed:
			case <-w.ctx.Done():
				t.Fatalf("change %d did not take effect", n)
			}
			// Calls that are still open after the next check are not affected by the change.
			w.endsAfter("bird", cancel)
			for i, c := range calls {
				err := waits[i]()
				got := "goes on"
				if ctx.Err() == nil || status.Code(err) != codes.Canceled {
					got = cell(err)
				}
				if len(results[c.name]) == 0 {
					names = append(names, c.name)
				}
				results[c.name] = append(results[c.name], got)
			}
			cancel()
		}
		for _, name := range names {
			fmt.Fprintf(&table, "| `%s` | %s |\n", name, strings.Join(results[name], " | "))
		}
		inDocument(t, accessTables, "open-access", table.String())
	})
}

// endsAfter removes a principal and waits until its stream ends. By then the balancer has
// checked all open calls once more; endsAfter then calls then.
func (w *town) endsAfter(name string, then func()) {
	w.t.Helper()
	stream, err := pb.NewTaskServiceClient(w.conn).SubmitStream(w.as(name))
	if err == nil {
		_, err = stream.Recv() // the limits
	}
	if err != nil {
		w.t.Fatal(err)
	}
	w.change(func(s string) string { return strings.Replace(s, "name: "+name, "name: former-"+name, 1) })
	if _, err := stream.Recv(); status.Code(err) != codes.Unauthenticated {
		w.t.Fatalf("%v ends the stream of %s", err, name)
	}
	then()
}

// addBoth adds a principal that may submit and work, and returns its token.
func (w *town) addBoth() string {
	token, hash := auth.NewToken()
	w.change(func(s string) string { return s + strings.Replace(both, "HASH", `"`+hash+`"`, 1) })
	return token
}

// TestTextPorts_RightsRevoked_GetErrors: if the principal of the text ports loses its rights, open
// text connections receive an error and no result.
func TestTextPorts_RightsRevoked_GetErrors(t *testing.T) {
	w := newTown(t, textBoth)
	w.steady()
	conn := w.dialText(w.s.Legacy().ClientAddr())
	in := bufio.NewReader(conn)
	ask := func(id string) string {
		fmt.Fprintf(conn, "TASK|%s|1\n", id)
		line, err := in.ReadString('\n')
		if err != nil {
			t.Fatal(err)
		}
		return line
	}
	if got := ask("t1"); got != "RESULT|t1|\n" {
		t.Fatalf("%q while it may", got)
	}
	changed := w.s.auth.Changed()
	w.change(func(s string) string {
		return strings.Replace(s, textBoth, `  - {name: text, submit: [other]}`+"\n", 1)
	})
	<-changed
	testkit.Eventually(w.t, "text clients are refused", func() bool { return strings.HasPrefix(ask("t2"), "RESULT|t2|ERROR: ") })
}

func TestRetryTask_RightTakenAway_Refused(t *testing.T) {
	simulate(t, func(t *testing.T, at *site) {
		w := at.town(textBoth)
		tasks, id := pb.NewTaskServiceClient(w.conn), w.theirs()
		retry := func(kind string) string {
			_, err := tasks.RetryTask(w.as(kind), &pb.RetryTaskRequest{TaskId: id})
			return cell(err)
		}
		changed := w.s.auth.Changed()
		w.change(func(s string) string { return strings.Replace(s, `submit: ["images.*"]`, `submit: [sum]`, 1) })
		<-changed
		if got := retry("other"); got != "PermissionDenied · MAY_NOT_SUBMIT" {
			t.Errorf("the owner, which may no longer submit for the function: %s", got)
		}
		if got := retry("client"); got != "NotFound · TASK_NOT_FOUND" {
			t.Errorf("another principal: %s", got)
		}
		if got := retry("admin"); got != "OK" {
			t.Errorf("an administrator: %s", got)
		}
	})
}

func TestReadOutput_ReaderLosesARight_EndsTheStream(t *testing.T) {
	simulate(t, func(t *testing.T, at *site) {
		for rest, want := range map[string]codes.Code{"observe: true": codes.PermissionDenied, "submit: [sum]": codes.NotFound} {
			w := at.town(textBoth)
			tasks := pb.NewTaskServiceClient(w.conn)
			w.tokens["both"] = w.addBoth()
			testkit.Eventually(t, "the principal exists", func() bool { return w.s.auth.Principal("both") != nil })
			resp, err := tasks.Enqueue(w.as("both"), &pb.EnqueueRequest{Tasks: []*pb.EnqueueTask{{Function: "slow"}}})
			if err != nil {
				t.Fatal(err)
			}
			stream, err := tasks.ReadOutput(w.as("auditor"), &pb.ReadOutputRequest{TaskId: resp.Results[0].TaskId, Follow: true})
			if err == nil {
				_, err = stream.Recv()
			}
			if err != nil {
				t.Fatal(err)
			}
			w.change(func(s string) string { return strings.Replace(s, "observe: true, payloads: true", rest, 1) })
			for err == nil {
				_, err = stream.Recv()
			}
			if status.Code(err) != want {
				t.Errorf("with only %s, the stream ends with %v; want %v", rest, err, want)
			}
		}
	})
}
