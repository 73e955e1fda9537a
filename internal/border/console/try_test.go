package console

import (
	"bytes"
	"maps"
	"net/http"
	"strings"
	"testing"
	"time"

	"google.golang.org/protobuf/proto"
	"google.golang.org/protobuf/types/known/durationpb"

	pb "reparto/gen/reparto/v1"
	"reparto/internal/core/task"
	"reparto/internal/store/memory"
	"reparto/internal/store/storetest"
)

// enqueued returns a task with its options, payload and metadata.
func (s *site) enqueued(id string) *pb.EnqueueTask {
	s.t.Helper()
	req := &pb.GetTaskRequest{TaskId: id, View: pb.TaskView_TASK_VIEW_FULL, Options: true}
	resp, err := s.other().tasks.GetTask(s.t.Context(), req)
	if err != nil {
		s.t.Fatal(err)
	}
	t := resp.GetOptions()
	t.Payload, t.Metadata = resp.GetTask().GetPayload(), resp.GetTask().GetMetadata()
	return t
}

func TestTry_CopyIsSentUnchanged_IsTheSameTask(t *testing.T) {
	hour := durationpb.New(time.Hour)
	for name, original := range map[string]*pb.EnqueueTask{
		"defaults": {},
		"options": {
			Key: " a\u202e ", Priority: 1, MaxAttempts: 7, AttemptTimeout: hour, TimeToLive: hour, Retention: hour,
			FailedRetention: hour, Backoff: &pb.Backoff{Initial: hour, Multiplier: 3}, Payload: []byte("\n" + nasty),
			Metadata: map[string]string{"region": "north", "a=b": "two\r\nlines", "empty": "", nasty: nasty},
			OnFinish: &pb.Callback{Function: "g", Metadata: map[string]string{"a": "callback-secret"}},
			After:    &pb.After{TaskIds: []string{"first"}, Always: true},
		},
		"piped":       {Manual: true, After: &pb.After{TaskIds: []string{"first"}, Pipe: true}},
		"binary":      {Payload: []byte("\x00\xff<b>")},
		"CR LF":       {Payload: []byte("a\r\nb\r")},
		"large":       {Payload: bytes.Repeat([]byte("é\n"), 100_000)},
		"line breaks": {Payload: bytes.Repeat([]byte("\n"), 3<<20)},
	} {
		t.Run(name, func(t *testing.T) {
			s := open(t, memory.New(), nil)
			original.TaskId, original.Function = "original", "f"
			s.enqueue("", &pb.EnqueueTask{TaskId: "first", Function: "f"}, original)
			_, _, page := s.get("try?task=original")
			code, at, page := s.send("try", s.fieldsOfForm(page, "try"))
			id, isTask := strings.CutPrefix(at, "tasks/")
			if !isTask || id == "original" {
				t.Fatalf("the form leads to %s with the status %d: %.2000s", at, code, visible(page))
			}
			if got, want := s.enqueued(id), s.enqueued("original"); !proto.Equal(got, want) {
				t.Errorf("the copy is %.2000v, want %.2000v", got, want)
			}
			if strings.Contains(s.log.String(), "callback-secret") {
				t.Errorf("the log has metadata: %s", s.log)
			}
		})
	}
}

func TestTry_PayloadCannotBeShown_IsRefusedWithoutAForm(t *testing.T) {
	store, large := memory.New(), plain("large", task.Failed, "BUG", nil)
	large.Blob = &task.Blob{Key: "a", Size: 5 << 30}
	storetest.Write(t, store, storetest.New(large))
	s := open(t, store, map[string]string{
		"blind": "observe: true, submit: ['*']", "boss": "administer: true, submit: ['*']",
	})
	for principal, want := range map[string]string{"blind": "You may not see", "boss": "has 5,368,709,120 bytes"} {
		s.post("signin", "token", s.tokens[principal])
		_, _, page := s.get("try?task=large")
		shows(t, page, want, "!Submit")
	}
}

func TestTry_MayNotSubmit_GetsNoForm(t *testing.T) {
	s := open(t, memory.New(), map[string]string{"watcher": "observe: true"})
	s.post("signin", "token", s.tokens["watcher"])
	if code, _, _ := s.get("try"); code != http.StatusForbidden {
		t.Errorf("the status is %d", code)
	}
}

func TestTry_WrongValue_ShowsTheFormAgainWithAllThatWasTyped(t *testing.T) {
	s := open(t, memory.New(), nil)
	_, _, page := s.get("try")
	right := s.fieldsOfForm(page, "try")
	for name, value := range map[string]string{
		"function": "f", "payload": "aGk=", "encoding": "base64", "limit": "5m", "key": "acme", "priority": "2",
		"metadata": "a=b", "options": `{"max_attempts": 3}`,
	} {
		right.Set(name, value)
	}
	for _, c := range []struct{ field, typed, problem string }{
		{"function", "a b", "allowed are"}, {"payload", "no base64", "base64"}, {"limit", "soon", "such as 5m"},
		{"limit", "9999d", "time_to_live"}, {"key", strings.Repeat("k", 300), "at most"},
		{"priority", "high", "no whole number"}, {"priority", "9", "urgent"}, {"metadata", "north", "key=value"},
		{"options", "{", "unexpected"}, {"options", `{"key": "k"}`, "its own"},
		{"options", `{"max_attempts": -1}`, "max_attempts"}, {"options", `{"after": {"task_ids": ["gone"]}}`, "gone"},
	} {
		sent := maps.Clone(right)
		sent.Set(c.field, c.typed)
		code, _, page := s.send("try", sent)
		wantsAgain(t, code, page, c.field, "", c.problem)
		shown := s.fieldsOfForm(page, "try")
		shown.Set("ticket", sent.Get("ticket"))
		if shown.Encode() != sent.Encode() {
			t.Errorf("the form has %v, want %v", shown, sent)
		}
	}
}
