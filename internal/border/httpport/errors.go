package httpport

import (
	"encoding/json"
	"errors"
	"maps"
	"math"
	"net/http"
	"strconv"
	"strings"

	"connectrpc.com/connect/v2"
	"connectrpc.com/connect/v2/connectproto"
	"google.golang.org/genproto/googleapis/rpc/errdetails"
	"google.golang.org/grpc/codes"
	"google.golang.org/grpc/status"
	"google.golang.org/protobuf/proto"

	"reparto/gen/reason"
	"reparto/internal/api"
	"reparto/internal/text/visible"
)

// toConnect converts an error of the api with its details.
func toConnect(err error) *connect.Error {
	if e, ok := errors.AsType[*connect.Error](err); ok {
		return e
	}
	st := status.Convert(err)
	e := connect.NewError(connect.Code(st.Code()), st.Message())
	for _, d := range st.Proto().GetDetails() {
		if detail, err := connectproto.NewErrorDetail(d); err == nil {
			e = e.WithDetail(detail)
		}
	}
	return e
}

// detailOf returns the first detail of an error that has the type Detail.
func detailOf[Detail proto.Message](e *connect.Error) (_ Detail, found bool) {
	for _, d := range e.Details() {
		m, err := connectproto.UnmarshalErrorDetail(d) // a worker may send any type, and any bytes
		if detail, ok := m.(Detail); ok && err == nil {
			return detail, true
		}
	}
	var none Detail
	return none, false
}

// errorHeaders returns the headers that accompany an error. Retry-After repeats the delay of a RetryInfo, for clients
// that know only HTTP.
func errorHeaders(e *connect.Error) http.Header {
	h := http.Header{}
	if retry, found := detailOf[*errdetails.RetryInfo](e); found {
		h.Set("Retry-After", strconv.Itoa(int(math.Ceil(retry.GetRetryDelay().AsDuration().Seconds()))))
	}
	if e.Code() == connect.CodeUnauthenticated {
		h.Set("WWW-Authenticate", `Bearer realm="reparto"`)
	}
	return h
}

// problem is an error under /v1. Its code is one of Connect's, and its reason one of the
// contract's.
type problem struct {
	Code      string `json:"code,omitempty"`
	Reason    string `json:"reason"`
	Message   string `json:"message"`
	TaskID    string `json:"task_id,omitempty"`
	ErrorType string `json:"error_type,omitempty"`
	Step      string `json:"step,omitempty"`
	// ResultURL says where to get the result of a task that has succeeded in spite of the error.
	ResultURL string `json:"result_url,omitempty"`
}

// statusOf maps codes to HTTP as Connect does.
var statusOf = map[connect.Code]int{
	connect.CodeCanceled: 499, connect.CodeInvalidArgument: http.StatusBadRequest, connect.CodeDeadlineExceeded: http.StatusGatewayTimeout,
	connect.CodeNotFound: http.StatusNotFound, connect.CodeAlreadyExists: http.StatusConflict, connect.CodePermissionDenied: http.StatusForbidden,
	connect.CodeResourceExhausted: http.StatusTooManyRequests, connect.CodeFailedPrecondition: http.StatusBadRequest, connect.CodeAborted: http.StatusConflict,
	connect.CodeUnimplemented: http.StatusNotImplemented, connect.CodeUnavailable: http.StatusServiceUnavailable, connect.CodeUnauthenticated: http.StatusUnauthorized,
}

// reachedMaxWait reports whether a call has reached its function's max-wait. That gets 503: unlike after a 504, it is
// certain that the call has not run.
func reachedMaxWait(e *connect.Error) bool {
	_, mayRetry := detailOf[*errdetails.RetryInfo](e)
	return mayRetry && reasonOf(e) == string(reason.TaskExpired)
}

// refuse answers a request with an error, in the format that its client expects.
func (b *Border) refuse(w http.ResponseWriter, r *http.Request, err error) {
	e := toConnect(err)
	if r.Pattern == forwardRoute {
		refuseForwarded(w, e)
		return
	}
	if !strings.HasPrefix(r.URL.Path, "/v1/") && b.errors.IsSupported(r) {
		b.refuseRPC(w, r, e)
		return
	}
	maps.Copy(w.Header(), errorHeaders(e))
	to := problem{Code: e.Code().String(), Reason: reasonOf(e), Message: e.Message()}
	code := statusOf[e.Code()]
	switch {
	case to.Reason == string(reason.TaskNotFinished), to.Reason == string(reason.TaskWaiting), to.Reason == string(reason.TaskFinished),
		to.Reason == string(reason.TaskNotScheduled), to.Reason == string(reason.TaskExpiresFirst),
		to.Reason == string(reason.InboxClosed), to.Reason == string(reason.InboxFull), to.Reason == string(reason.CleanUpBegun):
		// The request is right, but too early or too late.
		code = http.StatusConflict
	case reachedMaxWait(e):
		code = http.StatusServiceUnavailable
	case code == 0:
		code = http.StatusInternalServerError
	}
	if mayReconnect(r, code) {
		askToReconnect(w, r, to)
		return
	}
	writeJSON(w, code, to)
}

// reasonOf returns the reason of the contract, or the code if there is none.
func reasonOf(e *connect.Error) string {
	if info, found := detailOf[*errdetails.ErrorInfo](e); found {
		return info.GetReason()
	}
	return strings.ToUpper(e.Code().String())
}

// writeJSON writes a value as indented JSON.
func writeJSON(w http.ResponseWriter, status int, v any) {
	text, err := json.MarshalIndent(v, "", "  ")
	if err != nil { // never happens with our types
		status, text = http.StatusInternalServerError, []byte(`{"code": "internal"}`)
	}
	w.Header().Set("Content-Type", "application/json")
	w.WriteHeader(status)
	_, _ = w.Write(append(visible.JSON(text), '\n')) // fails if the client has disconnected
}

// badHeader returns the error for a request with an invalid header.
func badHeader(name, problem string) error {
	return api.NewRefusal(codes.InvalidArgument, reason.Header, name+": "+problem)
}
