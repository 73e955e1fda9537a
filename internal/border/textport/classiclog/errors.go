package classiclog

import (
	"strings"
	"syscall"

	"reparto/internal/host/errno"
)

// networkErrors are the errors of connections, which are printed as on Linux on every system. gRPC keeps only their
// texts.
var networkErrors = []struct {
	unix    syscall.Errno
	printed string
}{
	{syscall.ECONNREFUSED, "[Errno 111] Connection refused"},
	{syscall.ECONNRESET, "[Errno 104] Connection reset by peer"},
	{syscall.EPIPE, "[Errno 32] Broken pipe"},
	{syscall.ETIMEDOUT, "[Errno 110] Connection timed out"},
	{syscall.EHOSTUNREACH, "[Errno 113] No route to host"},
	{syscall.ENETUNREACH, "[Errno 101] Network is unreachable"},
	{syscall.ENOENT, "[Errno 2] No such file or directory"},
}

// grpcDescription comes before the text for people in an error of gRPC.
const grpcDescription = "desc = "

// networkError returns the event's error as the old programs printed it, such as
// "[Errno 111] Connection refused".
func (e event) networkError() string {
	text := e.get("error")
	for _, known := range networkErrors {
		for _, form := range errno.Forms(known.unix) {
			if strings.Contains(text, form.Error()) {
				return known.printed
			}
		}
	}
	for _, timeout := range []string{"deadline exceeded", "i/o timeout", "does not answer"} {
		if strings.Contains(text, timeout) {
			return "[Errno 110] Connection timed out"
		}
	}
	if strings.Contains(text, "no such host") {
		return "[Errno -2] Name or service not known"
	}
	if e.isEndOfInput() {
		return "[Errno 104] Connection reset by peer"
	}
	if i := strings.LastIndex(text, grpcDescription); i >= 0 {
		text = text[i+len(grpcDescription):]
	}
	return text
}

// isEndOfInput reports whether the peer closed the connection in good order.
func (e event) isEndOfInput() bool { return strings.Contains(e.get("error"), "EOF") }
