// Package standin saves the error of a step, and rebuilds it for a later pass, perhaps in another process.
//
// Go can't find a type or a variable by its name. So the copy is a stand-in with the same text and the same tree of
// causes, which answers errors.Is and errors.As from the target that they bring. It can't satisfy == or a type switch,
// so a replay prefers the original where the process has it.
package standin

import (
	"context"
	"database/sql"
	"encoding/json"
	"errors"
	"fmt"
	"io"
	"io/fs"
	"net"
	"os"
	"slices"
	"time"

	"google.golang.org/grpc/status"
	"google.golang.org/protobuf/proto"

	"reparto/internal/text/clip"
	"reparto/worker/internal/failure"
)

// A saved error is cut to these sizes.
const (
	maxNodes     = 16
	maxTextLen   = 1 << 10
	maxFieldsLen = 512
	// maxLen is reached by leaving out the last causes.
	maxLen = 4 << 10
)

// wellKnown are the errors that come back as themselves. Their positions are stored: only append.
var wellKnown = []error{
	context.Canceled, context.DeadlineExceeded, io.EOF, io.ErrUnexpectedEOF, fs.ErrNotExist, fs.ErrExist,
	fs.ErrPermission, fs.ErrClosed, os.ErrDeadlineExceeded, net.ErrClosed, errors.ErrUnsupported,
	sql.ErrNoRows, sql.ErrTxDone, sql.ErrConnDone, fs.ErrInvalid, io.ErrClosedPipe,
	failure.ErrWaitTimeout, failure.ErrStepTimeout, failure.ErrInvalidValue,
}

// node is one error of a tree. Its JSON is stored as a part of the journal's format.
type node struct {
	// Type is as %T prints it.
	Type string `json:"t,omitempty"`
	Text string `json:"m,omitempty"`
	// Known is the position in wellKnown, from 1. Is has those that the error's method Is accepts.
	Known int   `json:"k,omitempty"`
	Is    []int `json:"is,omitempty"`
	// Fields has those of a struct, or under "" the value of another type. A name with dots is the path of a field
	// further down. Partial means that some part of the error is missing.
	Fields  map[string]json.RawMessage `json:"f,omitempty"`
	Partial bool                       `json:"p,omitempty"`
	// Timeout and Temporary are the results of these methods, if the error has them.
	Timeout   *bool `json:"to,omitempty"`
	Temporary bool  `json:"te,omitempty"`
	// Status is the google.rpc.Status of an error that has one.
	Status []byte `json:"s,omitempty"`
	// Verdict is set for a wrapper of the SDK, such as that of worker.Retry.
	Verdict *verdict `json:"v,omitempty"`
	Causes  []*node  `json:"c,omitempty"`
	// Joined means that the error's method Unwrap returns a list.
	Joined bool `json:"j,omitempty"`
}

type verdict struct {
	Reason   string         `json:"reason,omitempty"`
	Retry    failure.Choice `json:"retry,omitempty"`
	After    time.Duration  `json:"after,omitempty"`
	Snooze   bool           `json:"snooze,omitempty"`
	ByPolicy bool           `json:"policy,omitempty"`
	Type     *string        `json:"type,omitempty"`
}

// Save returns what Rebuild needs.
func Save(err error) []byte {
	for nodes := maxNodes; ; nodes /= 2 {
		left := nodes
		saved, _ := json.Marshal(describe(err, &left)) // a node has nothing that JSON refuses
		if len(saved) <= maxLen || nodes == 1 {
			return saved
		}
	}
}

// Text returns the text of an error, also if its method panics.
func Text(err error) (text string) {
	defer func() {
		if recover() != nil {
			text = fmt.Sprintf("a %T that can't be printed", err)
		}
	}()
	return err.Error()
}

func cutText(err error) string { return clip.Valid(Text(err), maxTextLen) }

// describe returns the tree of err, with at most so many nodes.
func describe(err error, left *int) *node {
	*left--
	n := describeOne(err)
	for _, cause := range failure.Causes(err) {
		if *left > 0 {
			n.Causes = append(n.Causes, describe(cause, left))
		} else {
			n.Partial = true
		}
	}
	if n.Verdict != nil && n.Causes == nil {
		n.Text = cutText(err)
	}
	return n
}

//nolint:errorlint // it looks at this very error, and not at its causes
func describeOne(err error) (n *node) {
	if at := slices.Index(wellKnown, err); at >= 0 {
		return &node{Known: at + 1}
	}
	switch e := err.(type) {
	case interface{ saved() node }:
		n = new(e.saved())
		n.Causes = nil
		return n
	case *failure.Error:
		return &node{Verdict: &verdict{e.Reason, e.Retry, e.After, e.Snooze, e.ByPolicy, e.Type}}
	}
	n = &node{Type: fmt.Sprintf("%T", err), Text: cutText(err)}
	defer func() { _ = recover() }() // a method of err may panic
	_, n.Joined = err.(interface{ Unwrap() []error })
	n.Fields, n.Partial = fieldsOf(err)
	n.Partial = n.Partial || n.Text != Text(err)
	if e, ok := err.(interface{ Is(error) bool }); ok {
		for i, known := range wellKnown {
			if e.Is(known) {
				n.Is = append(n.Is, i+1)
			}
		}
	}
	if e, ok := err.(interface{ Timeout() bool }); ok {
		n.Timeout = new(e.Timeout())
	}
	if e, ok := err.(interface{ Temporary() bool }); ok {
		n.Temporary = e.Temporary()
	}
	if e, ok := err.(interface{ GRPCStatus() *status.Status }); ok {
		n.Status = encodeStatus(e.GRPCStatus())
	}
	return n
}

func encodeStatus(s *status.Status) []byte {
	message := s.Proto()
	message.Message = clip.Valid(message.GetMessage(), maxTextLen)
	if proto.Size(message) > maxTextLen+maxFieldsLen {
		message.Details = nil
	}
	encoded, _ := proto.Marshal(message) // its text is valid UTF-8
	return encoded
}
