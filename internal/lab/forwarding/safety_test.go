package forwarding

import (
	"context"
	"crypto/ed25519"
	"crypto/sha256"
	"encoding/json"
	"fmt"
	"io"
	"net/http"
	"net/url"
	"os"
	"path/filepath"
	"strings"
	"testing"
	"time"

	"github.com/go-jose/go-jose/v4"
	"github.com/go-jose/go-jose/v4/jwt"
	"google.golang.org/grpc/codes"
	"google.golang.org/grpc/status"
	"google.golang.org/protobuf/types/known/emptypb"

	pb "reparto/gen/reparto/v1"
	"reparto/internal/api"
	"reparto/internal/core/task"
	"reparto/internal/server"
	"reparto/internal/test/testkit"
	"reparto/worker"
)

// unreached returns the handler of a server that must get no request.
func unreached(t *testing.T) http.HandlerFunc {
	return func(_ http.ResponseWriter, r *http.Request) {
		t.Errorf("the server has got %s %s", r.Method, r.RequestURI)
	}
}

// never returns the handler of a worker that must get no task.
func never(t *testing.T) worker.Handler {
	return func(_ context.Context, task worker.Task) ([]byte, error) {
		t.Errorf("the function has run with %v", task.Metadata)
		return nil, nil
	}
}

func TestRequest_Wrong_IsRefusedWithAMessageForOpenAIClients(t *testing.T) {
	b := startBalancer(t, server.Options{})
	b.serve(unreached(t))
	for _, c := range []struct {
		got    answer
		status int
		reason string
	}{
		{read(b.raw("GET /http/llm/../../console/ HTTP/1.1")), 400, "PATH"},
		{read(b.raw("GET /http/llm/%2e%2e/api HTTP/1.1")), 400, "PATH"},
		{read(b.raw(`GET /http/llm/a\b HTTP/1.1`)), 400, "PATH"},
		{read(b.raw("GET /http/llm%2F../a HTTP/1.1")), 404, "FUNCTION"},
		{read(b.raw("GET /http/ HTTP/1.1")), 404, "FUNCTION"},
		{read(b.raw("PUT /http/llm/ HTTP/1.1\r\nContent-Length: 4000000")), 413, "PAYLOAD_TOO_LARGE"},
		{b.do("GET", "/http/other/models", ""), 503, "NO_WORKER"},
		{b.do("TRACE", "/http/llm/", ""), 501, "UNKNOWN_METHOD"},
		{b.do("OPTIONS", "/http/llm/", "", "Origin: https://other.test", "Access-Control-Request-Method: PUT"), 403, "ORIGIN_NOT_ALLOWED"},
		{b.do("OPTIONS", "/http/llm/", "", "Origin: https://other.test"), 403, "ORIGIN_NOT_ALLOWED"},
		{b.do("POST", "/http/llm/", "", "Connection: Upgrade", "Upgrade: WebSocket"), 400, "HEADER"},
		{b.do("GET", "/http/llm/", "body", "Connection: Upgrade", "Upgrade: WebSocket"), 400, "HEADER"},
		{read(b.raw("GET /http/llm/ HTTP/1.0\r\nUpgrade: websocket")), 400, "HEADER"},
		{b.do("GET", "/http/llm/", "", "Sec-WebSocket-Key: a"), 400, "HEADER"},
		{b.do("GET", "/http/llm/", "", "Upgrade: websocket", "Origin: https://other.test"), 403, "ORIGIN_NOT_ALLOWED"},
		{b.do("GET", "/http/llm/", "", "X-Large: "+strings.Repeat("a", 16<<10)), 431, "METADATA_TOO_LARGE"},
		{b.do("GET", "/http/llm/", "", "Sec-Fetch-Site: same-site"), 403, "ORIGIN_NOT_ALLOWED"},
		{b.do("HEAD", "/http/llm/", "", "Origin: https://other.test"), 403, ""},
		{b.do("PUT", "/http/llm/", "", "Origin: https://other.test"), 403, "ORIGIN_NOT_ALLOWED"},
	} {
		var problem struct {
			Reason, Message string
			Error           struct{ Message string }
		}
		_ = json.Unmarshal([]byte(c.got.body), &problem) // a HEAD has no body
		if c.got.status != c.status || problem.Reason != c.reason || problem.Error.Message != problem.Message {
			t.Errorf("got %d %s, %v; want %d %s", c.got.status, c.got.body, c.got.err, c.status, c.reason)
		}
	}
}

func TestAnswer_WithADangerousHeader_PassesWithoutAndIsLoggedOnce(t *testing.T) {
	b := startBalancer(t, server.Options{HTTP: server.HTTP{Origins: []string{"https://app.test"}}})
	_, log := b.serve(func(w http.ResponseWriter, _ *http.Request) {
		w.Header().Set("Set-Cookie", "a=b, console=c")
		w.Header().Set("Access-Control-Allow-Origin", "*")
		w.Header().Set("X-Request-Id", "7")
		w.Header().Set("Vary", "Accept")
	})
	for range 2 {
		got := b.do("GET", "/http/llm/", "").header
		forbidden := got.Get("Set-Cookie") + got.Get("Access-Control-Allow-Origin")
		passed := fmt.Sprint(got["X-Request-Id"], got["Vary"], got["Content-Security-Policy"])
		if forbidden != "" || passed != "[7] [Origin Accept] [sandbox; default-src 'none']" {
			t.Errorf("the headers are %v", got)
		}
	}
	if n := strings.Count(log.String(), "header=Set-Cookie"); n != 1 {
		t.Errorf("the log names the header %d times", n)
	}
}

func TestCORS_AllowedOrigin_MayUseEachMethodOnlyHere(t *testing.T) {
	const app = "https://app.test"
	b := startBalancer(t, server.Options{HTTP: server.HTTP{Origins: []string{app}}})
	b.serve(echo)
	allows := func(origin, method, path string) bool {
		got := b.do("OPTIONS", path, "", "Origin: "+origin, "Access-Control-Request-Method: "+method, "Access-Control-Request-Headers: authorization")
		return got.header.Get("Access-Control-Allow-Origin") == origin
	}
	for _, method := range []string{"GET", "PUT", "PATCH", "DELETE"} {
		got := b.do(method, "/http/llm/a", "", "Origin: "+app, "Sec-Fetch-Site: cross-site")
		got.want(t, 200, method)
		if got.header.Get("Access-Control-Allow-Origin") != app || !allows(app, method, "/http/llm/a") || !allows(app, method, "/http/llm") {
			t.Errorf("a page may not use %s: %v", method, got.header)
		}
	}
	if allows("https://other.test", "PUT", "/http/llm/a") || allows(app, "PUT", "/v1/functions/sum") {
		t.Error("another origin, or another route, may use PUT")
	}
}

// writeAuth returns an auth file in which each principal's token is its name, and the JWT of the end user alice.
func writeAuth(t *testing.T) (file, alice string) {
	t.Helper()
	public, private, _ := ed25519.GenerateKey(nil)
	keys, _ := json.Marshal(jose.JSONWebKeySet{Keys: []jose.JSONWebKey{{Key: public, KeyID: "k", Algorithm: "EdDSA"}}})
	signer, err := jose.NewSigner(jose.SigningKey{Algorithm: jose.EdDSA, Key: jose.JSONWebKey{Key: private, KeyID: "k"}}, nil)
	if err == nil {
		alice, err = jwt.Signed(signer).Claims(jwt.Claims{
			Issuer: "https://id.test", Audience: jwt.Audience{"reparto"}, Subject: "alice", Expiry: jwt.NewNumericDate(time.Now().Add(time.Hour)),
		}).Serialize()
	}
	if err != nil {
		t.Fatal(err)
	}
	text := "issuers: [{issuer: 'https://id.test', audience: reparto, jwks_file: keys.json}]\nprincipals:\n" +
		"  - {name: app, subjects: [{issuer: 'https://id.test', any: true}], submit: [/http/llm]}\n"
	for name, rights := range map[string]string{"shop": "submit: [/http/llm]", "other": "submit: [sum]", "gpu": "work: [/http/llm]"} {
		text += fmt.Sprintf("  - {name: %s, tokens: ['sha256:%x'], %s}\n", name, sha256.Sum256([]byte(name)), rights)
	}
	dir := t.TempDir()
	for name, content := range map[string][]byte{"auth.yaml": []byte(text), "keys.json": keys} {
		if err := os.WriteFile(filepath.Join(dir, name), content, 0o600); err != nil {
			t.Fatal(err)
		}
	}
	return filepath.Join(dir, "auth.yaml"), alice
}

func TestAuth_Callers_NeedTheRightAndAreNamedWithoutTheirCredentials(t *testing.T) {
	file, alice := writeAuth(t)
	b := startBalancer(t, server.Options{Auth: file})
	b.workerToken = "gpu"
	b.serve(func(w http.ResponseWriter, r *http.Request) {
		fmt.Fprint(w, r.Header["Reparto-Principal"], r.Header["Authorization"], r.Header["Cookie"])
	})
	signIn, err := b.client.PostForm("http://"+b.http+"/console/signin", url.Values{"token": {"shop"}})
	if err != nil || len(signIn.Cookies()) != 1 {
		t.Fatal(signIn, err)
	}
	_ = signIn.Body.Close()
	cookie := "Cookie: " + signIn.Cookies()[0].Name + "=" + signIn.Cookies()[0].Value

	b.do("GET", "/http/llm/", "", "Authorization: Bearer shop", "Reparto-Principal: ops", cookie).want(t, 200, "[shop] [] []")
	b.do("GET", "/http/llm/", "", "Authorization: Bearer "+alice).want(t, 200, "[app/alice] [] []")
	b.do("GET", "/http/llm/", "", cookie).want(t, 401, "NO_CREDENTIALS")
	b.do("GET", "/http/llm/", "", "Authorization: Bearer other").want(t, 403, "MAY_NOT_SUBMIT")
	b.do("GET", "/http/unknown/", "", "Authorization: Bearer shop").want(t, 403, "MAY_NOT_SUBMIT")
}

func TestOtherDoors_CallOfAServer_IsRefusedUnsentAndBlamesNobody(t *testing.T) {
	b := startBalancer(t, server.Options{})
	b.serve(unreached(t))
	tasks, get := pb.NewTaskServiceClient(b.conn), map[string]string{"http:method": "GET", "http:path": "/a"}
	wantRefusal := func(door string, f *pb.Failure, err error) {
		t.Helper()
		blames := (&task.Failure{Reason: f.GetReason()}).MayBeWorkersFault()
		if err != nil || f.GetReason() != "INVALID_PAYLOAD" || blames {
			t.Errorf("%s: %v, %v; want INVALID_PAYLOAD, which blames no worker", door, f, err)
		}
	}
	for range 6 {
		resp, err := tasks.Submit(t.Context(), &pb.SubmitRequest{Function: "/http/llm", Metadata: get})
		wantRefusal("Submit", resp.GetFailure(), err)
	}
	stored, err := tasks.RunTask(t.Context(), &pb.RunTaskRequest{Task: &pb.EnqueueTask{TaskId: "t", Function: "/http/llm", Metadata: get}})
	wantRefusal("RunTask", stored.GetTask().GetFailure(), err)
	outside := map[string]string{"http:method": "GET", "http:path": "/../a"}
	stream, err := tasks.StreamCall(t.Context(), &pb.SubmitRequest{Function: "/http/llm", Metadata: outside})
	if err != nil {
		t.Fatal(err)
	}
	last, err := stream.Recv()
	wantRefusal("StreamCall", last.GetOutcome().GetFailure(), err)
	if err := b.conn.Invoke(t.Context(), "/http/llm", &emptypb.Empty{}, &emptypb.Empty{}); status.Code(err) != codes.Unimplemented {
		t.Errorf("as a gRPC method: %v", err)
	}
	if f, w := b.function(), b.workers()[0]; f.GetRetried() > 0 || len(w.GetFailingFunctions()) > 0 {
		t.Errorf("the function is %v, and its worker %v", f, w)
	}
}

func TestOrdinaryFunction_NamedLikeAServer_WorksAsBeforeAndGetsNoRequest(t *testing.T) {
	b := startBalancer(t, server.Options{})
	b.offer(worker.Options{}, func(_ context.Context, task worker.Task) ([]byte, error) {
		if len(task.Payload) == 0 {
			t.Errorf("the function has run with %v", task.Metadata)
		}
		return task.Payload, nil
	})
	b.do("POST", "/http/llm", "by Connect", "Content-Type: application/proto").want(t, 200, "by Connect")
	b.do("POST", "/v1/functions/%2Fhttp%2Fllm", "by name").want(t, 200, "by name")
	for _, path := range []string{"/http/llm", "/http/llm/a"} {
		b.do("GET", path, "").want(t, 503, "ordinary function")
	}
	b.serve(unreached(t))
	b.do("GET", "/http/llm/a", "").want(t, 503, "ordinary function")
}

func TestOrdinaryFunction_RegistersWhileRequestsWait_GetsNone(t *testing.T) {
	b := startBalancer(t, server.Options{})
	if err := b.offerAsServer(never(t))(); err != nil {
		t.Fatal(err)
	}
	waiting := []<-chan answer{b.later("GET", "/http/llm/a"), b.later("GET", "/http/llm/b"), b.later("GET", "/http/llm/c")}
	testkit.Eventually(t, "the requests wait", func() bool { return b.function().GetQueued() == 3 })
	b.offer(worker.Options{Slots: 1}, never(t))
	for _, got := range waiting {
		testkit.Receive(t, "the answer", got).want(t, 503, "ordinary function")
	}
}

func TestRoute_WithoutGRPCMethods_StillForwards(t *testing.T) {
	b := startBalancer(t, server.Options{API: api.Options{NoMethods: true}})
	b.serve(func(w http.ResponseWriter, _ *http.Request) { _, _ = io.WriteString(w, "here") })
	b.do("POST", "/http/llm", "").want(t, 200, "here")
}
