package httpport

import (
	"encoding/json"
	"errors"
	"fmt"
	"io"
	"net/http"
	"strings"

	"google.golang.org/grpc/codes"

	"reparto/gen/reason"
	pb "reparto/gen/reparto/v1"
	"reparto/internal/api"
	"reparto/internal/text/parse"
	"reparto/internal/text/visible"
)

// lastEvent is the ID of the event after which no other comes. A browser connects again
// when a stream has ended, and shows the ID of the last event.
const lastEvent = "done"

// maxEventResult is the largest result in an event, in bytes: thousands of clients may
// watch one task. Larger ones have a route of their own.
const maxEventResult = 8 << 10

// sendEvents sends the state of a task now and whenever it changes, as server-sent events,
// until the task has its outcome.
func (b *Border) sendEvents(w http.ResponseWriter, r *http.Request) error {
	seen := r.Header.Get("Last-Event-ID")
	if seen == lastEvent {
		w.WriteHeader(http.StatusNoContent) // ends the browser's attempts
		return nil
	}
	s := newEvents(w, seen)
	err := b.Watch(r.Context(), CallerOf(r), &pb.WatchTasksRequest{TaskIds: []string{parse.FromSegment(r.PathValue("id"))}}, func(m *pb.WatchTasksResponse) error {
		return s.task(m.GetTask())
	})
	return s.end(r, err)
}

// end ends a stream after its call. It returns the call's error if nothing was sent yet.
func (s *events) end(r *http.Request, err error) error {
	if !s.begun || err == nil {
		return err
	}
	if r.Context().Err() == nil && !errors.Is(err, errUnread) {
		e := toConnect(err)
		_ = s.send("", "end", problem{Code: e.Code().String(), Reason: reasonOf(e), Message: e.Message()}) // the stream ends anyway
	}
	return nil
}

// events is a stream of server-sent events to one client.
type events struct {
	w     *response
	seen  string // the ID of the last event
	begun bool
}

func newEvents(w http.ResponseWriter, seen string) *events {
	return &events{w: w.(*response), seen: seen}
}

// stillHere is a sign of life, which browsers ignore.
const stillHere = ": still here\n\n"

// begin sets the headers before the first write.
func (s *events) begin() {
	if !s.begun {
		setEventHeaders(s.w.Header())
		s.begun = true
	}
}

const eventStream = "text/event-stream"

func setEventHeaders(h http.Header) {
	h.Set("Content-Type", eventStream)
	h.Set("Cache-Control", "no-store")
	h.Set("X-Accel-Buffering", "no") // Nginx would hold events back
}

// mayReconnect reports whether an EventSource should try again after an error with this status.
func mayReconnect(r *http.Request, status int) bool {
	passing := status == http.StatusTooManyRequests || status >= http.StatusInternalServerError && status != http.StatusNotImplemented
	ofEvents := strings.HasSuffix(r.URL.Path, "/events") || strings.HasSuffix(r.URL.Path, "/output")
	return passing && ofEvents && r.Method == http.MethodGet && r.Header.Get("Accept") == eventStream
}

// askToReconnect answers with a stream that only ends: an EventSource closes for good on any status
// but 200. The event repeats the client's position, which one without an ID might reset.
func askToReconnect(w http.ResponseWriter, r *http.Request, why problem) {
	setEventHeaders(w.Header())
	text, _ := json.Marshal(why)                                                // never fails with strings
	_, _ = io.WriteString(w, event(r.Header.Get("Last-Event-ID"), "end", text)) // fails if the client has disconnected
}

// errUnread ends the stream of a client that has gone or does not read.
var errUnread = errors.New("the client does not read its events")

// task sends the state of a task, unless the client has seen it. A nil task is a sign of
// life.
func (s *events) task(t *pb.Task) error {
	switch {
	case t == nil && !s.begun: // it is not known yet whether the task exists
		return nil
	case t != nil && t.GetState() == 0:
		return api.NewRefusal(codes.NotFound, reason.TaskNotFound, "no such task was enqueued, it is still in an outbox, or its retention has passed")
	}
	if s.begin(); t == nil {
		return s.write(stillHere)
	}
	id := fmt.Sprintf("%d.%d", len(t.GetAttempts()), t.GetState())
	if finished(t) {
		id = lastEvent
	} else if id == s.seen {
		return s.write(": no change\n\n")
	}
	s.seen = id
	isResultLeftOut := len(t.GetResult()) > maxEventResult
	if isResultLeftOut {
		t.Result = nil // the call made this message for this call alone
	}
	state, err := stateOf(t)
	if err != nil {
		return err
	}
	if isResultLeftOut {
		state.ResultURL = resultPath(t.GetTaskId())
	}
	return s.send(id, "task", state)
}

// send sends one event. Its data is one line.
func (s *events) send(id, name string, data any) error {
	text, err := json.Marshal(data)
	if err != nil {
		return err
	}
	return s.write(event(id, name, text))
}

func event(id, name string, line []byte) string {
	if id != "" {
		id = "id: " + id + "\n"
	}
	return id + "event: " + name + "\ndata: " + string(visible.JSON(line)) + "\n\n"
}

// write fails if the client has not read earlier events in time.
func (s *events) write(text string) error { return s.writeBytes([]byte(text)) }

func (s *events) writeBytes(text []byte) error {
	s.w.extend()
	if _, err := s.w.Write(text); err != nil {
		return errUnread
	}
	if err := http.NewResponseController(s.w.ResponseWriter).Flush(); err != nil {
		return errUnread
	}
	return nil
}
