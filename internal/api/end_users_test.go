package api_test

import (
	"context"
	"crypto/ed25519"
	"crypto/rand"
	"encoding/json"
	"os"
	"path/filepath"
	"testing"
	"time"

	"github.com/go-jose/go-jose/v4"
	"github.com/go-jose/go-jose/v4/jwt"
	"google.golang.org/grpc/codes"
	"google.golang.org/grpc/metadata"

	pb "reparto/gen/reparto/v1"
	"reparto/internal/api"
	"reparto/internal/api/auth"
	"reparto/internal/engine/dispatch"
	"reparto/internal/store/memory"
	"reparto/internal/test/testkit/apitest"
)

// endUsers opens a directory in which the principal app stands for all subjects of an
// issuer, and returns a function that signs a user in.
func endUsers(t *testing.T) (*auth.Directory, func(context.Context, string) context.Context) {
	t.Helper()
	public, private, err := ed25519.GenerateKey(rand.Reader)
	if err != nil {
		t.Fatal(err)
	}
	keys, err := json.Marshal(jose.JSONWebKeySet{Keys: []jose.JSONWebKey{{Key: public, KeyID: "k", Algorithm: string(jose.EdDSA), Use: "sig"}}})
	if err != nil {
		t.Fatal(err)
	}
	dir := t.TempDir()
	for name, text := range map[string]string{"keys.json": string(keys), "auth.yaml": `
principals:
  - name: app
    subjects: [{issuer: https://id.example.com, any: true}]
    submit: [f, ask]
    answer: [ask]
    per_subject: {tasks_in_flight: 2, tasks_per_second: 0.001, burst: 4}
  - name: trusting
    subjects: [{issuer: https://trusting.example.com, any: true}]
    submit: [f, ask]
    answer: [ask]
    repeat_successes: true
    change_children: true
  - {name: approver, subjects: [{issuer: https://id.example.com, subject: approver}], answer: [f]}
  - {name: shop, subjects: [{issuer: https://id.example.com, subject: shop}], submit: ["*"], answer: [ask]}
  - {name: staff, subjects: [{issuer: https://id.example.com, subject: staff}],
     submit: ["*"], work: ["*"], answer: ["*"], administer: true}
issuers:
  - {issuer: https://id.example.com, audience: reparto, jwks_file: keys.json}
  - {issuer: https://trusting.example.com, audience: reparto, jwks_file: keys.json}
`} {
		if err := os.WriteFile(filepath.Join(dir, name), []byte(text), 0o600); err != nil {
			t.Fatal(err)
		}
	}
	d, err := auth.Open(filepath.Join(dir, "auth.yaml"), auth.Options{})
	if err != nil {
		t.Fatal(err)
	}
	signer, err := jose.NewSigner(jose.SigningKey{Algorithm: jose.EdDSA, Key: private}, (&jose.SignerOptions{}).WithHeader("kid", "k"))
	if err != nil {
		t.Fatal(err)
	}
	return d, func(ctx context.Context, name string) context.Context {
		issuer := "https://id.example.com"
		if name == trustedUser {
			issuer = "https://trusting.example.com"
		}
		token, err := jwt.Signed(signer).Claims(jwt.Claims{
			Issuer: issuer, Audience: jwt.Audience{"reparto"}, Subject: name,
			Expiry: jwt.NewNumericDate(time.Now().Add(time.Hour)),
		}).Serialize()
		if err != nil {
			t.Fatal(err)
		}
		return metadata.AppendToOutgoingContext(ctx, "authorization", "Bearer "+token)
	}
}

// TestEndUsers_OfOneApp_AreSeparate: each user of an app sees only its own tasks, and its
// limits do not concern the others.
func TestEndUsers_OfOneApp_AreSeparate(t *testing.T) {
	d, as := endUsers(t)
	h := serve(t, dispatch.Options{Store: memory.New()}, api.Options{Directory: d})
	alice, bob := as(h.ctx, "alice"), as(h.ctx, "bob")
	enqueue := func(ctx context.Context, id string) string {
		t.Helper()
		resp, err := h.tasks.Enqueue(ctx, &pb.EnqueueRequest{Tasks: []*pb.EnqueueTask{{Function: "f", TaskId: id}}})
		if err != nil {
			t.Fatal(err)
		}
		return resp.Results[0].GetError().GetReason()
	}
	watch, err := h.tasks.WatchTasks(bob, &pb.WatchTasksRequest{All: true})
	if err == nil {
		_, err = watch.Recv()
	}
	if err != nil {
		t.Fatal(err)
	}
	for _, c := range []struct {
		ctx      context.Context
		id, want string
	}{
		{alice, "a1", ""}, {alice, "a2", ""}, {alice, "a3", "QUEUE_FULL"}, {alice, "a4", "QUEUE_FULL"}, {alice, "a5", "RATE_LIMIT"},
		{bob, "b1", ""}, {bob, "a1", "TASK_ID_CONFLICT"},
	} {
		if got := enqueue(c.ctx, c.id); got != c.want {
			t.Errorf("%s: %q, want %q", c.id, got, c.want)
		}
	}
	if m, err := watch.Recv(); err != nil || m.GetTask().GetTaskId() != "b1" {
		t.Errorf("bob watches and gets %v, %v; want only his task", m, err)
	}
	if r, err := h.tasks.ListTasks(bob, &pb.ListTasksRequest{}); err != nil || len(r.Tasks) != 1 || r.Tasks[0].TaskId != "b1" {
		t.Errorf("bob's list is %v, %v", r, err)
	}
	_, err = h.tasks.CancelTask(bob, &pb.CancelTaskRequest{TaskId: "a1"})
	wants(t, err, refused{codes.NotFound, "TASK_NOT_FOUND", "", false})
	if _, err := h.tasks.CancelTask(alice, &pb.CancelTaskRequest{TaskId: "a1"}); err != nil {
		t.Error(err)
	}
}

// TestWatchTasks_Observer_GetsNoResults: a watch hides results from a principal that may see
// all tasks but not their content.
func TestWatchTasks_Observer_GetsNoResults(t *testing.T) {
	d, as := apitest.Principals(t, map[string]string{"shop": `submit: [f]`, "ops": `observe: true`, "scaler": `work: [f]`})
	h := serve(t, dispatch.Options{Store: memory.New()}, api.Options{Directory: d})
	h.ctx = as(h.ctx, "scaler")
	h.worker("w", 1, "f").Work(apitest.Echo)
	r, err := h.tasks.RunTask(as(t.Context(), "shop"), &pb.RunTaskRequest{Task: &pb.EnqueueTask{Function: "f", TaskId: "a", Payload: []byte("secret")}})
	if err != nil || string(r.Task.Result) != "secret" {
		t.Fatal(r, err)
	}
	for who, want := range map[string]string{"shop": "secret", "ops": ""} {
		stream, err := h.tasks.WatchTasks(as(t.Context(), who), &pb.WatchTasksRequest{TaskIds: []string{"a"}})
		if err == nil {
			_, err = stream.Recv()
		}
		if err != nil {
			t.Fatal(err)
		}
		if m, err := stream.Recv(); err != nil || string(m.Task.GetResult()) != want || m.Task.State != pb.TaskState_TASK_STATE_SUCCEEDED {
			t.Errorf("%s gets %v, %v; want the result %q", who, m, err, want)
		}
	}
}

// trustedUser is an end user whose retries may repeat successes.
const trustedUser = "tina"
