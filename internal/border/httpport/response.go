package httpport

import (
	"net/http"
	"sync"
	"time"
)

// response records the status of a response and limits how long its client may take to
// read it.
type response struct {
	http.ResponseWriter
	limit  time.Duration
	status int // 0: not known yet
	// instead replaces the status that the handler sets, unless it is 0. Connect has no
	// code for some errors that HTTP distinguishes.
	instead int
	socket  streamSocket
	// broken means that the handler could not complete the body, so the response must be aborted.
	broken bool

	mu sync.Mutex // makes a change of patientUntil and of the connection's deadline one step
	// patientUntil is the earliest time at which a write may fail for its duration.
	patientUntil time.Time
}

// Unwrap lets http.ResponseController reach the connection.
func (w *response) Unwrap() http.ResponseWriter { return w.ResponseWriter }

func (w *response) WriteHeader(status int) {
	if w.instead != 0 && status != http.StatusOK { // gRPC-Web reports errors with 200
		status = w.instead
	}
	if w.status == 0 {
		w.status = status
		w.extend()
	}
	w.ResponseWriter.WriteHeader(status)
}

func (w *response) Write(data []byte) (int, error) {
	if w.status == 0 {
		w.status = http.StatusOK
		w.extend()
	}
	w.socket.count(len(data))
	return w.ResponseWriter.Write(data)
}

// Flush implements http.Flusher.
func (w *response) Flush() { _ = http.NewResponseController(w.ResponseWriter).Flush() } // the next Write reports the error

// extend gives the client the full time to read the next part of the response.
func (w *response) extend() {
	w.mu.Lock()
	defer w.mu.Unlock()
	deadline := time.Now().Add(w.limit)
	if w.patientUntil.After(deadline) {
		deadline = w.patientUntil
	}
	_ = http.NewResponseController(w.ResponseWriter).SetWriteDeadline(deadline) // fails only in tests with a recorder
}
