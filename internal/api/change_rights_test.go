package api_test

import (
	"context"
	"crypto/ed25519"
	"encoding/json"
	"errors"
	"fmt"
	"log/slog"
	"maps"
	"os"
	"path/filepath"
	"slices"
	"strings"
	"testing"
	"testing/synctest"
	"time"

	"github.com/go-jose/go-jose/v4"
	"github.com/go-jose/go-jose/v4/jwt"
	"google.golang.org/grpc/codes"
	"google.golang.org/grpc/metadata"
	"google.golang.org/grpc/status"
	"google.golang.org/protobuf/proto"
	"google.golang.org/protobuf/types/known/durationpb"

	pb "reparto/gen/reparto/v1"
	"reparto/internal/api"
	"reparto/internal/api/auth"
	"reparto/internal/engine/dispatch"
	"reparto/internal/store/memory"
	"reparto/internal/test/testkit"
	"reparto/worker"
)

const ownTaskRow = "one that the user has enqueued"

// descentsByRow has the cases for each row of the manual's table "What end users may do". A descent lists how each task
// was started, from the user's own task down to the task that the user tries to change.
var descentsByRow = map[string][]string{
	ownTaskRow: {"own"},
	"a child or a callback": {
		"own child", "own child child child", "own callback", "own child callback", "own callback child",
	},
	"a clean-up, or a child of one": {
		"own clean-up", "own clean-up child", "own child clean-up child child child", "own callback clean-up child",
	},
}

// methodsByAction has the methods of TaskService for each action in the head of that table.
var methodsByAction = map[string][]string{
	"cancel":     {"CancelTask", "CancelTasks"},
	"delete":     {"DeleteTask", "DeleteTasks"},
	"retry":      {"RetryTask", "RepairTask", "RetryTasks"},
	"reschedule": {"RescheduleTask", "RescheduleTasks"},
	"signal":     {"SendSignal"},
	"answer":     {"AnswerTask"},
}

// documentedRights returns the cells of the table by row and action. It fails unless the cases match the table.
func documentedRights(t *testing.T) map[string]map[string]string {
	page, err := os.ReadFile("../../docs/operate/auth.md")
	if err != nil {
		t.Fatal(err)
	}
	_, section, _ := strings.Cut(string(page), "### What end users may do")
	var lines [][]string
	for line := range strings.Lines(strings.ReplaceAll(section, "`", "")) {
		if strings.HasPrefix(line, "|") {
			lines = append(lines, strings.Split(strings.Trim(line, "| \r\n"), " | "))
		} else if len(lines) > 0 {
			break
		}
	}
	if len(lines) < 3 {
		t.Fatal("the manual has no table of what end users may do")
	}
	table := map[string]map[string]string{}
	for _, cells := range lines[2:] {
		row := map[string]string{}
		for column := 1; column < len(cells); column++ {
			for action := range strings.SplitSeq(lines[0][column], ", ") {
				row[action] = cells[column]
			}
		}
		wantCasesFor(t, row, methodsByAction)
		table[cells[0]] = row
	}
	wantCasesFor(t, table, descentsByRow)
	return table
}

func wantCasesFor[V any](t *testing.T, documented map[string]V, cases map[string][]string) {
	t.Helper()
	want, got := slices.Sorted(maps.Keys(documented)), slices.Sorted(maps.Keys(cases))
	if !slices.Equal(got, want) {
		t.Fatalf("the table has %q, but there are cases for %q", want, got)
	}
}

func TestEndUser_EachCellOfTheTableOfRights_IsEnforced(t *testing.T) {
	table := documentedRights(t)
	for row, descents := range descentsByRow {
		for _, descent := range descents {
			for action, methods := range methodsByAction {
				canBeManual := descent == "own" || strings.HasSuffix(descent, "child")
				if action == "answer" && !canBeManual {
					continue
				}
				for _, method := range methods {
					t.Run(descent+"/"+method, func(t *testing.T) {
						synctest.Test(t, func(t *testing.T) {
							u := serveAppUser(t)
							u.prepare(descent, action)
							u.checkCell(method, table[row][action], table[ownTaskRow][action])
						})
					})
				}
			}
		}
	}
}

// appUser is an end user whose rights for the function "target" can change. The user always has all rights for the
// function "other", so a check of the wrong task's function does not go unnoticed.
type appUser struct {
	*house
	user, staff context.Context
	grant       func(rights ...string) // replaces the rights with some of submit, answer and change_children
	id          string                 // of the task that the user tries to change
}

const appUserAuthFile = `
principals:
  - name: app
    subjects: [{issuer: https://id.example.com, any: true}]
    submit: [%s]
    answer: [%s]
    change_children: %t
  - {name: staff, tokens: [%q], work: ["*"], submit: ["*"], administer: true}
issuers:
  - {issuer: https://id.example.com, audience: reparto, jwks_file: keys.json}
`

// newUserToken returns an end user's JWT, and the key set of its issuer.
func newUserToken(t *testing.T) (token string, keys []byte) {
	key := jose.JSONWebKey{Key: ed25519.NewKeyFromSeed(make([]byte, ed25519.SeedSize)), KeyID: "k"}
	keys, err := json.Marshal(jose.JSONWebKeySet{Keys: []jose.JSONWebKey{key.Public()}})
	if err != nil {
		t.Fatal(err)
	}
	signer, err := jose.NewSigner(jose.SigningKey{Algorithm: jose.EdDSA, Key: key}, nil)
	if err != nil {
		t.Fatal(err)
	}
	token, err = jwt.Signed(signer).Claims(jwt.Claims{
		Issuer: "https://id.example.com", Audience: jwt.Audience{"reparto"}, Subject: "alice",
		Expiry: jwt.NewNumericDate(time.Now().Add(time.Hour)),
	}).Serialize()
	if err != nil {
		t.Fatal(err)
	}
	return token, keys
}

func serveAppUser(t *testing.T) *appUser {
	dir := t.TempDir()
	write := func(name string, content []byte) {
		if err := os.WriteFile(filepath.Join(dir, name), content, 0o600); err != nil {
			t.Fatal(err)
		}
	}
	userToken, keys := newUserToken(t)
	staffToken, staffHash := auth.NewToken()
	write("keys.json", keys)
	u := &appUser{
		user:  metadata.AppendToOutgoingContext(t.Context(), "authorization", "Bearer "+userToken),
		staff: metadata.AppendToOutgoingContext(t.Context(), "authorization", "Bearer "+staffToken),
	}
	u.grant = func(rights ...string) {
		functions := map[string]string{"submit": "other", "answer": "other"}
		for _, right := range rights {
			functions[right] += ", target"
		}
		write("auth.yaml", fmt.Appendf(nil, appUserAuthFile,
			functions["submit"], functions["answer"], slices.Contains(rights, "change_children"), staffHash))
		time.Sleep(3 * time.Second) // until two checks have seen the file
	}
	u.grant("submit")
	directory, err := auth.Open(filepath.Join(dir, "auth.yaml"), auth.Options{Interval: time.Second})
	if err != nil {
		t.Fatal(err)
	}
	testkit.Background(t, directory.Run)
	u.house = serve(t, dispatch.Options{Store: memory.New()}, api.Options{Directory: directory})
	return u
}

// firstOfDescent returns the first task of a descent. Its metadata has the descent from that task on.
func firstOfDescent(descent []string, manual bool) worker.ChildTask {
	t := worker.ChildTask{Function: "other", Metadata: map[string]string{"descent": strings.Join(descent, " ")}}
	isLast := len(descent) == 1
	t.Manual = manual && isLast
	if isLast || descent[0] == "clean-up" { // a bulk call spares a clean-up unless its filter names that function
		t.Function = "target"
	}
	if !isLast && descent[1] == "callback" {
		callback := firstOfDescent(descent[1:], manual)
		t.OnFinish = worker.Callback{Function: callback.Function, Metadata: callback.Metadata}
	}
	return t
}

// descend returns a handler that starts the next task of a descent and ends. The last task waits for a retry instead.
func descend(manual bool) worker.Handler {
	return func(ctx context.Context, t worker.Task) ([]byte, error) {
		rest := strings.Fields(t.Metadata["descent"])[1:]
		if len(rest) == 0 {
			return nil, worker.Retry(errors.New("busy"), 10*time.Minute)
		}
		next := firstOfDescent(rest, manual)
		switch rest[0] {
		case "child":
			next.Detach = true
			_, err := worker.Start(ctx, "next", next)
			return nil, err
		case "clean-up":
			return nil, errors.Join(worker.OnAbort(ctx, "next", next), errors.New("sold out"))
		}
		return nil, nil
	}
}

// prepare runs a descent, and leaves its last task in a state in which the action is possible.
func (u *appUser) prepare(descent, action string) {
	manual := action == "answer"
	testkit.Background(u.t, func(context.Context) error {
		handlers := worker.Handlers{"other": descend(manual), "target": descend(manual)}
		return worker.Run(u.staff, u.conn, handlers, worker.Options{Slots: 2, Log: slog.New(slog.DiscardHandler)})
	})
	first := firstOfDescent(strings.Fields(descent), manual)
	own := &pb.EnqueueTask{TaskId: "run", Function: first.Function, Metadata: first.Metadata, Manual: first.Manual}
	if first.OnFinish.Function != "" {
		own.OnFinish = &pb.Callback{Function: first.OnFinish.Function, Metadata: first.OnFinish.Metadata}
	}
	if _, err := u.tasks.Enqueue(u.user, &pb.EnqueueRequest{Tasks: []*pb.EnqueueTask{own}}); err != nil {
		u.t.Fatal(err)
	}
	time.Sleep(5 * time.Second)
	list, err := u.tasks.ListTasks(u.staff, &pb.ListTasksRequest{})
	started := len(list.GetTasks())
	unfinished := slices.DeleteFunc(list.GetTasks(), func(t *pb.Task) bool { return t.GetFinishTime() != nil })
	if started != len(strings.Fields(descent)) || len(unfinished) != 1 {
		u.t.Fatalf("of %d tasks, these are unfinished: %v, %v", started, unfinished, err)
	}
	u.id = unfinished[0].GetTaskId()
	if action == "delete" || action == "retry" {
		if _, err := u.tasks.CancelTask(u.staff, &pb.CancelTaskRequest{TaskId: u.id}); err != nil {
			u.t.Fatal(err)
		}
	}
}

// checkCell checks that the right in a cell is both necessary and sufficient. ownCell is the cell of the first row,
// which applies to all tasks under change_children.
func (u *appUser) checkCell(method, cell, ownCell string) {
	switch cell {
	case "none":
		u.wantAllowed(method, true)
	case "submit":
		u.wantAllowed(method, false, "answer")
		u.wantAllowed(method, true, "submit")
	case "answer":
		u.wantAllowed(method, false, "submit", "change_children")
		u.wantAllowed(method, true, "answer")
	case "never":
		u.wantAllowed(method, false, "submit", "answer")
		u.wantAllowed(method, true, "change_children", ownCell)
	default:
		u.t.Fatalf("there is no case for the right %q", cell)
	}
}

// wantAllowed calls a method with these rights, and checks both the response and the effect on the task.
func (u *appUser) wantAllowed(method string, want bool, rights ...string) {
	u.t.Helper()
	u.grant(rights...)
	before := u.stored()
	refused, err := u.change(method)
	changed := !proto.Equal(before, u.stored())
	if refused == want || changed != want {
		u.t.Fatalf("with %q: refused %t, changed %t, %v; want allowed %t", rights, refused, changed, err, want)
	}
	if want && err != nil {
		u.t.Fatalf("with %q: %v", rights, err)
	}
}

// stored returns the task, or nil if it was deleted.
func (u *appUser) stored() *pb.Task {
	synctest.Wait()
	resp, err := u.tasks.GetTask(u.staff, &pb.GetTaskRequest{TaskId: u.id, Steps: true})
	if err != nil && status.Code(err) != codes.NotFound {
		u.t.Fatal(err)
	}
	return resp.GetTask()
}

func (u *appUser) change(method string) (refused bool, err error) {
	filter, delay := &pb.TaskFilter{IdPrefix: u.id, Function: "target"}, durationpb.New(time.Minute)
	var inBulk interface{ GetRefused() int64 }
	switch method {
	case "CancelTask":
		_, err = u.tasks.CancelTask(u.user, &pb.CancelTaskRequest{TaskId: u.id})
	case "CancelTasks":
		inBulk, err = u.tasks.CancelTasks(u.user, &pb.CancelTasksRequest{Filter: filter})
	case "DeleteTask":
		_, err = u.tasks.DeleteTask(u.user, &pb.DeleteTaskRequest{TaskId: u.id})
	case "DeleteTasks":
		inBulk, err = u.tasks.DeleteTasks(u.user, &pb.DeleteTasksRequest{Filter: filter})
	case "RetryTask":
		_, err = u.tasks.RetryTask(u.user, &pb.RetryTaskRequest{TaskId: u.id})
	case "RepairTask":
		_, err = u.tasks.RepairTask(u.user, &pb.RepairTaskRequest{Retry: &pb.RetryTaskRequest{TaskId: u.id}})
	case "RetryTasks":
		inBulk, err = u.tasks.RetryTasks(u.user, &pb.RetryTasksRequest{Filter: filter})
	case "RescheduleTask":
		_, err = u.tasks.RescheduleTask(u.user, &pb.RescheduleTaskRequest{TaskId: u.id, Delay: delay})
	case "RescheduleTasks":
		inBulk, err = u.tasks.RescheduleTasks(u.user, &pb.RescheduleTasksRequest{Filter: filter, Delay: delay})
	case "SendSignal":
		_, err = u.tasks.SendSignal(u.user, &pb.SendSignalRequest{TaskId: u.id, Name: "nudge"})
	case "AnswerTask":
		_, err = u.tasks.AnswerTask(u.user, &pb.AnswerTaskRequest{TaskId: u.id})
	default:
		u.t.Fatalf("there is no request for %s", method)
	}
	if inBulk != nil {
		return inBulk.GetRefused() == 1, err
	}
	return status.Code(err) == codes.PermissionDenied, err
}
