package textport

import (
	"context"
	"errors"
	"fmt"
	"strings"

	"reparto/client"
	"reparto/gen/reason"
	"reparto/internal/text/clip"
)

// errorPrefix begins the data of a failed task. It is the protocol's only mark of a
// failure, so a result that begins with it looks like a failure.
const errorPrefix = "ERROR: "

// tooLarge reports whether no worker could accept a task because of its size.
func tooLarge(why reason.Reason) bool {
	return why == reason.PayloadTooLargeForWorker || why == reason.PayloadTooLargeForText
}

// reply is the outcome of one task for its client.
type reply struct {
	id     string
	result []byte
	err    error
	size   int // the task's size as counted for MaxInFlightBytes
}

// appendReply appends the RESULT line for p, and reports whether it is an ERROR. The
// line has at most limit bytes; 0 or less means no limit. A larger result is sent as an
// ERROR, because the client would mistake the part that it reads for the whole result.
func appendReply(b []byte, p *reply, limit int) (line []byte, failed bool) {
	if p.err != nil {
		return appendError(b, p.id, errorText(p.err), limit), true
	}
	data, err := oneLine(p.result)
	if err != nil {
		return appendError(b, p.id, "the result "+err.Error()+" and can't be sent as one line of text", limit), true
	}
	if size := resultLen(p.id) + len(data); limit > 0 && size > limit {
		return appendError(b, p.id, fmt.Sprintf("%s: the result has %d bytes, and its line %d; a text client reads at most %d "+
			"(--legacy-client-max-message of the text ports, to be raised if this one reads more)", ReasonTooLarge, len(data), size, limit), limit), true
	}
	return appendMessage(b, verbResult, p.id, data), false
}

// resultLen returns the length of a RESULT line without its data.
func resultLen(id string) int { return len(verbResult) + len(id) + len("||\n") }

// appendError appends a RESULT line with an error message, cut to limit bytes. The
// reason always stays, even if the id leaves no room for it: no old program reads so
// little with such a long id.
func appendError(b []byte, id, message string, limit int) []byte {
	data := errorPrefix + message
	if most := max(limit-resultLen(id), len(errorPrefix)+len(ReasonTooLarge)); limit > 0 && len(data) > most {
		data = clip.Valid(data, most)
	}
	return appendMessage(b, verbResult, id, data)
}

// errorText returns in one line why a task has no result. If a worker reported a
// failure, it is the worker's message; otherwise it is the balancer's message and
// reason.
func errorText(err error) string {
	var (
		task  *client.TaskError
		fault *client.Error
	)
	switch {
	case errors.As(err, &task) && tooLarge(reason.Reason(task.Reason)):
		return task.Reason + ": " + flatten(task.Message)
	case errors.As(err, &task) && task.Message != "":
		return flatten(task.Message)
	case errors.As(err, &task):
		return flatten(task.Reason)
	case errors.Is(err, client.ErrFateUnknown):
		return "the balancer was lost after it had the task, which may have run, or not (FATE_UNKNOWN)"
	case errors.As(err, &fault) && fault.Reason == string(reason.ContextEnded), err == context.Canceled:
		return "the text adapter is shutting down" // only a shutdown ends the context while a client waits
	case errors.As(err, &fault) && fault.Reason != "" && fault.Message != "":
		return flatten(fault.Message + " (" + fault.Reason + ")")
	case errors.As(err, &fault):
		return flatten(fault.Message + fault.Reason)
	}
	return flatten(err.Error())
}

// flatten converts an error message to one line of valid UTF-8.
func flatten(s string) string {
	if strings.ContainsAny(s, "\r\n") {
		s = strings.Join(strings.FieldsFunc(s, func(r rune) bool { return r == '\r' || r == '\n' }), " ")
	}
	return strings.ToValidUTF8(s, "\uFFFD")
}

// failure returns the message if data reports a failure. `ERROR:` alone is a failure
// with an empty message, because white space at the end of a line is removed.
func failure(data string) (message string, failed bool) {
	if data == strings.TrimRight(errorPrefix, " ") {
		return "", true
	}
	return strings.CutPrefix(data, errorPrefix)
}

// failedAnswer converts the message of a text worker's failure. A message that begins with "INVALID_PAYLOAD:" blames
// the payload, so the failure does not count against the worker.
func failedAnswer(message string) Answer {
	rest, blamesPayload := strings.CutPrefix(message, reasonInvalidPayload+":")
	if blamesPayload {
		return Answer{Reason: reasonInvalidPayload, Err: errors.New(strings.TrimLeft(rest, " "))}
	}
	return Answer{Reason: ReasonTextWorker, Err: errors.New(message)}
}
