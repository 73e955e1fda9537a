package httpport

import (
	"encoding/json"
	"errors"
	"fmt"
	"net/http"
	"strings"
	"unicode"

	"google.golang.org/grpc/codes"

	"reparto/gen/reason"
	pb "reparto/gen/reparto/v1"
	"reparto/internal/api"
	"reparto/internal/core/parse"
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
		h := s.w.Header()
		h.Set("Content-Type", "text/event-stream")
		h.Set("Cache-Control", "no-store")
		h.Set("X-Accel-Buffering", "no") // Nginx would hold events back
		s.begun = true
	}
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
		return api.NewRefusal(codes.NotFound, reason.TaskNotFound, "no such task was enqueued, or its retention has passed")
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
	if len(t.GetResult()) > maxEventResult {
		t.Result = nil // the call made this message for this call alone
	}
	state, err := stateOf(t)
	if err != nil {
		return err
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
	return id + "event: " + name + "\ndata: " + escapeControls(string(line)) + "\n\n"
}

// escapeControls escapes the control characters that JSON allows in a string, DEL and U+0080 to
// U+009F. A terminal that shows the events would obey some of them.
func escapeControls(line string) string {
	if !strings.ContainsFunc(line, unicode.IsControl) {
		return line
	}
	var escaped strings.Builder
	for _, r := range line {
		if unicode.IsControl(r) {
			fmt.Fprintf(&escaped, `\u%04x`, r)
		} else {
			escaped.WriteRune(r)
		}
	}
	return escaped.String()
}

// write fails if the client has not read earlier events in time.
func (s *events) write(text string) error {
	s.w.extend()
	if _, err := s.w.Write([]byte(text)); err != nil {
		return errUnread
	}
	if err := http.NewResponseController(s.w.ResponseWriter).Flush(); err != nil {
		return errUnread
	}
	return nil
}
