package httpport

import (
	"context"
	"encoding/json"
	"net/http"
	"unicode/utf8"

	pb "reparto/gen/reparto/v1"
	"reparto/internal/text/visible"
)

// streamCall serves the RPC StreamCall, for a context from addHandler.
func (b *Border) streamCall(ctx context.Context, req *pb.SubmitRequest, send func(*pb.StreamCallResponse) error) error {
	current := requestOf(ctx)
	addTrace(req, current.Header.Get("Traceparent"))
	return b.stream(ctx, func(ctx context.Context) error {
		return b.services.ServeStreamCall(ctx, req, current.w.streamOptions(current.Request), send)
	})
}

// streamFunction is like runFunction, and answers with server-sent events: one for each piece, and one for the end.
// Until the first of them, an error has its usual status.
func (b *Border) streamFunction(w http.ResponseWriter, r *http.Request) error {
	req, err := streamRequest(r)
	if err != nil {
		return err
	}
	ctx, caller, err := b.admit(r.Context(), CallerOf(r), pb.TaskService_StreamCall_FullMethodName)
	if err != nil {
		return err
	}
	defer caller.Leave()
	if err := refuseEncoding(r); err != nil {
		return err
	}
	s := newEvents(w, "")
	endPayload, err := b.readStreamedPayload(ctx, s.w, r, req)
	if err != nil {
		return err
	}
	defer endPayload()
	options := s.w.streamOptions(r)
	options.HasStatus = true
	var outcome *pb.SubmitResponse
	err = b.stream(ctx, func(ctx context.Context) (err error) {
		outcome, err = b.services.CallStreaming(ctx, req, options, s.pieces)
		return err
	})
	if err != nil {
		return s.end(r, err)
	}
	s.outcome(outcome)
	return nil
}

func streamRequest(r *http.Request) (*pb.SubmitRequest, error) {
	_, durable, err := preference(r)
	if err != nil {
		return nil, err
	}
	if durable {
		return nil, badHeader("Prefer", "asks for a stored task, which can't stream here; "+
			"send it to /v1/functions/NAME, and read /v1/tasks/ID/output")
	}
	t, err := taskOf(r, false)
	if err != nil {
		return nil, err
	}
	if t.TaskId != "" {
		return nil, badHeader("Idempotency-Key", "is given for a call that streams, whose pieces are not kept for a second "+
			"request; leave it out, or send a stored task to /v1/functions/NAME, and read /v1/tasks/ID/output")
	}
	req := t.Submit()
	req.FailFast = t.Timeout == nil // as in runFunction
	return req, nil
}

// pieces sends an event for each piece, or a sign of life if there is none.
func (s *events) pieces(pieces [][]byte) error {
	s.begin()
	if len(pieces) == 0 {
		return s.write(stillHere)
	}
	var text []byte
	for _, piece := range pieces {
		encoded, _ := json.Marshal(dataEvent(piece, "")) // never fails with strings and bytes
		text = append(text, "event: data\ndata: "...)
		text = append(text, visible.JSON(encoded)...)
		text = append(text, "\n\n"...)
	}
	return s.writeBytes(text)
}

// resultEvent is the data of the event that ends a whole answer. It has one of Text and Base64.
type resultEvent struct {
	TaskID string  `json:"task_id"`
	Text   *string `json:"text,omitempty"`
	Base64 []byte  `json:"base64,omitempty"`
}

// outcome ends the answer with a worker's verdict.
func (s *events) outcome(m *pb.SubmitResponse) {
	id, failure := m.GetTaskId(), m.GetFailure()
	switch {
	case failure == nil:
		s.begin()
		_ = s.send("", "result", resultOf(id, m.GetResult())) // the stream ends anyway
	case s.begun:
		_ = s.send("", "end", problemOf(id, failure)) // as before
	default:
		writeOutcome(s.w, id, nil, failure)
	}
}

func resultOf(id string, result []byte) resultEvent {
	if !utf8.Valid(result) {
		return resultEvent{TaskID: id, Base64: result}
	}
	return resultEvent{TaskID: id, Text: new(string(result))}
}
