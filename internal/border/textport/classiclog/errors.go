package classiclog

import (
	"fmt"
	"strings"
	"syscall"

	"reparto/internal/host/errno"
)

// networkErrors are the errors of connections. gRPC keeps only their texts.
var networkErrors = []syscall.Errno{
	syscall.ECONNREFUSED, syscall.ECONNRESET, syscall.EPIPE, syscall.ETIMEDOUT, syscall.EHOSTUNREACH, syscall.ENETUNREACH, syscall.ENOENT,
}

// grpcDescription comes before the text for people in an error of gRPC.
const grpcDescription = "desc = "

// networkError returns the event's error as the old programs printed it, such as
// "[Errno 111] Connection refused".
func (e event) networkError() string {
	text := e.get("error")
	for _, unix := range networkErrors {
		name := unix.Error()
		for _, form := range errno.Forms(unix) {
			if strings.Contains(text, form.Error()) {
				return fmt.Sprintf("[Errno %d] %s", int(form), strings.ToUpper(name[:1])+name[1:])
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
