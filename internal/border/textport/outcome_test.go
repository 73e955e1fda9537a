package textport

import (
	"bytes"
	"context"
	"errors"
	"strings"
	"testing"
	"unicode/utf8"

	"reparto/client"
)

func TestErrorText_Failure_BeginsWithError(t *testing.T) {
	t.Parallel()
	for want, err := range map[string]error{
		"no":                                   &client.TaskError{Reason: "HANDLER_ERROR", Message: "no"},
		"a b":                                  &client.TaskError{Message: "a\r\n\nb\n"},
		"WORKER_LOST":                          &client.TaskError{Reason: "WORKER_LOST"},
		"the queue is full (QUEUE_FULL)":       &client.Error{Reason: "QUEUE_FULL", Message: "the queue is full"},
		"PAYLOAD_TOO_LARGE_FOR_TEXT: too long": &client.TaskError{Reason: "PAYLOAD_TOO_LARGE_FOR_TEXT", Message: "too long"},
		"gone":                                 &client.Error{Message: "gone"},
		"x \uFFFD":                             errors.New("x \xff"),
	} {
		if got := errorText(err); got != want {
			t.Errorf("%v: got %q, want %q", err, got, want)
		}
	}
}

func TestErrorText_ErrorOfTheAdapter_IsPlain(t *testing.T) {
	t.Parallel()
	const stopping = "the text adapter is shutting down"
	for _, err := range []error{context.Canceled, &client.Error{Reason: "CONTEXT_ENDED", Message: "no outcome"}} {
		if got := errorText(err); got != stopping {
			t.Errorf("%v: got %q", err, got)
		}
	}
	if got := errorText(client.ErrFateUnknown); !strings.Contains(got, "may have run, or not") {
		t.Errorf("got %q", got)
	}
}

func TestFailure_ErrorResult_IsRecognised(t *testing.T) {
	t.Parallel()
	for data, want := range map[string]struct {
		message string
		failed  bool
	}{"ERROR: no": {"no", true}, "ERROR:": {"", true}, "ERROR:no": {"ERROR:no", false}, "15": {"15", false}, "": {"", false}} {
		if message, failed := failure(data); message != want.message || failed != want.failed {
			t.Errorf("%q: got %q, %v", data, message, failed)
		}
	}
}

func TestAppendReply_AtTheLimit_FitsOrSaysWhy(t *testing.T) {
	t.Parallel()
	const id, limit = "task_0000cafe", 1024
	room := limit - resultLen(id)
	for name, c := range map[string]struct {
		p     reply
		limit int
		want  string // the beginning of the line
		size  int    // 0: any size below the limit
	}{
		"fits":       {reply{id: id, result: bytes.Repeat([]byte("9"), room)}, limit, "RESULT|task_0000cafe|999", limit},
		"too long":   {reply{id: id, result: bytes.Repeat([]byte("9"), room+1)}, limit, "RESULT|task_0000cafe|ERROR: PAYLOAD_TOO_LARGE_FOR_TEXT: the result has 1003 bytes, and its line 1025; a text client reads at most 1024 (--legacy-client-max-message", 0},
		"no limit":   {reply{id: id, result: bytes.Repeat([]byte("9"), room+1)}, -1, "RESULT|task_0000cafe|999", limit + 1},
		"an error":   {reply{id: id, err: errors.New(strings.Repeat("x", 2000))}, limit, "RESULT|task_0000cafe|ERROR: xxx", limit},
		"characters": {reply{id: id, err: errors.New(strings.Repeat("日", 2000))}, limit, "RESULT|task_0000cafe|ERROR: 日日", 0},
		"smallest":   {reply{id: id, result: make([]byte, 100)}, leastMaxMessage, "RESULT|task_0000cafe|ERROR: PAYLOAD_TOO_LARGE_FOR_TEXT", leastMaxMessage},
		"a long id":  {reply{id: strings.Repeat("i", 60), result: []byte("1")}, leastMaxMessage, "RESULT|" + strings.Repeat("i", 60) + "|ERROR: PAYLOAD_TOO_LARGE_FOR_TEXT\n", 102},
	} {
		line, _ := appendReply(nil, &c.p, c.limit)
		if !strings.HasPrefix(string(line), c.want) || !utf8.Valid(line) || !bytes.HasSuffix(line, []byte("\n")) {
			t.Errorf("%s: got %.300q, want it to begin with %q", name, line, c.want)
		}
		if c.size > 0 && len(line) != c.size || c.size == 0 && len(line) > c.limit {
			t.Errorf("%s: the line has %d bytes, want %d", name, len(line), c.size)
		}
	}
}
