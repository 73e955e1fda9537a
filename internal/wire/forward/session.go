package forward

import (
	"crypto/sha256"
	"encoding/hex"
	"net/http"
	"strings"
)

// tagLen is the number of hexadecimal digits in a tag.
const tagLen = 12

// TagOf returns the tag that the worker with this ID puts before the IDs of its server's sessions.
func TagOf(workerID string) string {
	sum := sha256.Sum256([]byte(workerID))
	return hex.EncodeToString(sum[:tagLen/2])
}

// TagIn returns the tag of the worker that has the session of a request, or "". The caller may have made it up.
func TagIn(metadata map[string]string) string {
	if tag := metadata[tagKey]; isTag(tag) {
		return tag
	}
	return ""
}

// StaysOpen reports whether a task is a request that probably waits for events: a GET that belongs to a session, or
// that accepts an event stream. For a WebSocket, see IsHandshake.
func StaysOpen(function string, metadata map[string]string) bool {
	if !IsFunction(function) || metadata[methodKey] != http.MethodGet {
		return false
	}
	return TagIn(metadata) != "" || strings.Contains(metadata[headersKey], "text/event-stream")
}

func isTag(s string) bool {
	_, err := hex.DecodeString(s)
	return len(s) == tagLen && err == nil
}
