package httpport

import (
	"context"
	"encoding/hex"
	"encoding/json"
	"net/http"
	"unicode/utf8"

	"reparto/gen/reason"
	pb "reparto/gen/reparto/v1"
	"reparto/internal/api"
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
	ctx, large := b.services.DeferLargeResult(ctx)
	var outcome *pb.SubmitResponse
	err = b.stream(ctx, func(ctx context.Context) (err error) {
		outcome, err = b.services.CallStreaming(ctx, req, options, s.pieces)
		return err
	})
	if err != nil {
		return s.end(r, err)
	}
	if large.Exists() {
		s.largeResult(ctx, outcome.GetTaskId(), large)
	} else {
		s.outcome(outcome)
	}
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
	req.FailFast = t.Timeout == nil // as in runCall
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

// resultEvent is the data of the event that ends a whole answer. It has one of Text, Base64 and ResultURL.
type resultEvent struct {
	TaskID string  `json:"task_id"`
	Text   *string `json:"text,omitempty"`
	Base64 []byte  `json:"base64,omitempty"`
	// ResultURL is a signed URL of the blob store. Size and SHA256, in hexadecimal, describe its content.
	ResultURL string `json:"result_url,omitempty"`
	Size      int64  `json:"size_bytes,omitempty"`
	SHA256    string `json:"sha256,omitempty"`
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

// largeResult ends the answer with a result in the blob store. The event has a URL instead of the result if that
// exceeds the limit for payloads, or if the blob store fails.
func (s *events) largeResult(ctx context.Context, id string, large *api.LargeResult) {
	result, err := large.Bytes(ctx)
	if err == nil {
		s.outcome(&pb.SubmitResponse{TaskId: id, Result: result})
		large.Discard(ctx, id)
		return
	}
	event := resultEvent{TaskID: id, Size: large.Size(), SHA256: hex.EncodeToString(large.SHA256())}
	if reasonOf(toConnect(err)) != string(reason.BlobMissing) {
		event.ResultURL, err = large.URL(ctx)
	}
	switch {
	case err == nil:
		s.begin()
		_ = s.send("", "result", event) // the stream ends anyway
	case s.begun:
		_ = s.send("", "end", undelivered(id, "", err)) // as before
	default:
		writeUndelivered(s.w, undelivered(id, "", err))
	}
}

func resultOf(id string, result []byte) resultEvent {
	if !utf8.Valid(result) {
		return resultEvent{TaskID: id, Base64: result}
	}
	return resultEvent{TaskID: id, Text: new(string(result))}
}
