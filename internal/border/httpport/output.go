package httpport

import (
	"cmp"
	"encoding/json"
	"fmt"
	"net/http"
	"strconv"
	"strings"
	"unicode/utf8"

	pb "reparto/gen/reparto/v1"
	"reparto/internal/text/parse"
)

// outputParameters are the query parameters of sendOutput.
var outputParameters = []string{"after", "kind", "follow"}

var outputKinds = map[string]pb.OutputKind{
	"data": pb.OutputKind_OUTPUT_KIND_DATA, "log": pb.OutputKind_OUTPUT_KIND_LOG, "progress": pb.OutputKind_OUTPUT_KIND_PROGRESS,
}

// sendOutput sends the output of a task as server-sent events, whose IDs are positions.
func (b *Border) sendOutput(w http.ResponseWriter, r *http.Request) error {
	req, err := outputRequest(r)
	if err != nil {
		return err
	}
	if req.GetAfter() == lastEvent {
		w.WriteHeader(http.StatusNoContent) // ends the browser's attempts
		return nil
	}
	s := newEvents(w, req.GetAfter())
	return s.end(r, b.ReadOutput(r.Context(), CallerOf(r), req, s.output))
}

func outputRequest(r *http.Request) (*pb.ReadOutputRequest, error) {
	query := r.URL.Query()
	// A browser connects again with the first URL, so the header is the later position.
	req := &pb.ReadOutputRequest{TaskId: parse.FromSegment(r.PathValue("id")), After: cmp.Or(r.Header.Get("Last-Event-ID"), query.Get("after"))}
	for _, name := range []string{"after", "follow"} {
		if n := len(query[name]); n > 1 {
			return nil, badParameter(name, fmt.Sprintf("is given %d times; give it once", n))
		}
	}
	for _, list := range query["kind"] {
		for name := range strings.SplitSeq(list, ",") {
			kind, known := outputKinds[name]
			if !known {
				return nil, badParameter("kind", fmt.Sprintf("is %.64q; give data, log or progress", name))
			}
			req.Kinds = append(req.Kinds, kind)
		}
	}
	var err error
	if req.Follow, err = strconv.ParseBool(cmp.Or(query.Get("follow"), "true")); err != nil {
		return nil, badParameter("follow", fmt.Sprintf("is %.64q; give true or false", query.Get("follow")))
	}
	return req, nil
}

// The data of the events. JSON keeps line breaks, at which an event would be split.
type (
	textEvent struct {
		Text string `json:"text"`
		Step string `json:"step,omitempty"`
	}
	bytesEvent struct {
		Base64 []byte `json:"base64"`
		Step   string `json:"step,omitempty"`
	}
	progressEvent struct {
		Percent float64 `json:"percent"`
		Message string  `json:"message"`
	}
	restartedEvent struct {
		Attempt json.Number `json:"attempt"`
		Step    string      `json:"step,omitempty"`
	}
	skippedEvent struct {
		Items uint64 `json:"items"`
	}
)

// writeBytes is the size from which events are written. A slow client keeps them in memory meanwhile, where JSON
// takes up to six times the bytes of their items.
const writeBytes = 16 << 10

// output sends a response of ReadOutput. Each event has an ID from which the stream
// continues with the next.
func (s *events) output(m *pb.ReadOutputResponse) error {
	s.begin()
	if m.GetTask() != nil {
		return s.task(m.GetTask())
	}
	var text strings.Builder
	add := func(id, name string, data any) {
		encoded, _ := json.Marshal(data) // it fails only for NaN, which no percentage is
		text.WriteString(event(id, name, encoded))
		s.seen = id
	}
	attempt, _, _ := strings.Cut(m.GetPosition(), ":")
	beforeItems := m.GetPosition()
	if items := m.GetItems(); len(items) > 0 {
		beforeItems = attempt + ":" + strconv.FormatUint(items[0].GetNumber()-1, 10)
	}
	restart := restartedEvent{json.Number(attempt), m.GetRestartedStep()}
	if m.GetRestarted() && restart.Step == "" {
		add(attempt+":0", "restarted", restart)
	}
	if n := m.GetSkipped(); n > 0 {
		add(beforeItems, "skipped", skippedEvent{n})
	}
	if restart.Step != "" {
		add(beforeItems, "restarted_step", restart)
		if m.GetRestarted() {
			add(beforeItems, "restarted", restart)
		}
	}
	for _, it := range m.GetItems() {
		name, data := itemEvent(it)
		if text.Len() >= writeBytes {
			if err := s.write(text.String()); err != nil {
				return err
			}
			text.Reset()
		}
		add(attempt+":"+strconv.FormatUint(it.GetNumber(), 10), name, data)
	}
	if s.seen != m.GetPosition() { // it has passed items of other kinds
		s.seen = m.GetPosition()
		text.WriteString("id: " + s.seen + "\n\n")
	}
	return s.write(cmp.Or(text.String(), stillHere))
}

func itemEvent(it *pb.OutputItem) (name string, data any) {
	switch c := it.GetContent().(type) {
	case *pb.OutputItem_Log:
		return "log", textEvent{Text: c.Log}
	case *pb.OutputItem_Progress:
		return "progress", progressEvent{c.Progress.GetPercent(), c.Progress.GetMessage()}
	}
	return "data", dataEvent(it.GetData(), it.GetStep())
}

func dataEvent(data []byte, step string) any {
	if !utf8.Valid(data) {
		return bytesEvent{data, step}
	}
	return textEvent{string(data), step}
}
