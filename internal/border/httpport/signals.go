package httpport

import (
	"net/http"
	"unicode/utf8"

	pb "reparto/gen/reparto/v1"
	"reparto/internal/api"
	"reparto/internal/text/parse"
)

// signalNames refuses the ID of a signal in the query: to ignore it would let a repeat send the signal twice.
var signalNames = names{
	misplaced: []string{"signal_id", "idempotency_key", "value", "text"},
	instead:   "; the body is the value, and the header Idempotency-Key the signal's ID",
}

// sentSignal is a SendSignalResponse in JSON, with both fields.
type sentSignal struct {
	ID      string `json:"signal_id"`
	Existed bool   `json:"existed"`
	Warning string `json:"warning,omitempty"` // repeats warningHeader
}

// sendSignal puts the body into the inbox of a task.
func (b *Border) sendSignal(w http.ResponseWriter, r *http.Request) error {
	id, err := idempotencyKey(r)
	if err != nil {
		return err
	}
	req := &pb.SendSignalRequest{
		TaskId:   parse.FromSegment(r.PathValue("id")),
		Name:     parse.FromSegment(r.PathValue("name")),
		SignalId: id,
	}
	switch {
	case len(r.Header.Values("Idempotency-Key")) > 1:
		return badHeader("Idempotency-Key", "is given more than once")
	case !utf8.ValidString(req.GetSignalId()):
		return badHeader("Idempotency-Key", "is not UTF-8")
	case !utf8.ValidString(req.GetName()):
		return api.Invalid("signal_name", "is not UTF-8")
	}
	const method = pb.TaskService_SendSignal_FullMethodName
	resp, err := doWithBody[*pb.SendSignalResponse](b, w, r, method, req, func(body []byte) { req.Value = body })
	if err != nil {
		return err
	}
	writeJSON(w, http.StatusOK, sentSignal{resp.GetSignalId(), resp.GetExisted(), w.Header().Get(warningHeader)})
	return nil
}
