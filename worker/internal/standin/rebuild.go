package standin

import (
	"encoding/json"
	"errors"
	"fmt"
	"reflect"
	"slices"
	"sync/atomic"

	spb "google.golang.org/genproto/googleapis/rpc/status"
	"google.golang.org/grpc/status"
	"google.golang.org/protobuf/proto"

	"reparto/worker/internal/failure"
)

// Copy is a rebuilt error.
type Copy struct {
	Err                   error
	originals             *Originals
	recognized, gaveAPart atomic.Bool
	tests                 testLog
}

// Recognized reports whether Err is the original, or has matched a target of errors.Is or errors.As as that would.
func (c *Copy) Recognized() bool { return c.recognized.Load() }

// GaveAPart reports whether errors.As has got a value that lacks fields of the original. It accepts nil.
func (c *Copy) GaveAPart() bool { return c != nil && c.gaveAPart.Load() }

// Bare reports whether the original may satisfy == or a type switch, unlike a wrapper that is new each time.
func (c *Copy) Bare() bool {
	e, single := c.Err.(*Error) //nolint:errorlint // this is about the outermost error
	return single && e.node.Type != "*fmt.wrapError"
}

// Rebuild returns the error for a result of Save, with declared sentinels as themselves. It calls no constructor of the
// application.
func Rebuild(saved []byte, o *Originals) *Copy {
	var n node
	if json.Unmarshal(saved, &n) != nil {
		n = node{Text: "the saved error of the step can't be read"}
	}
	c := &Copy{originals: o}
	c.Err = c.rebuild(&n)
	c.recognized.Store(n.Known > 0 || n.isStepError() || o.sentinel(&n) != nil)
	return c
}

// Distinct is Rebuild, but the error equals no other.
func Distinct(saved []byte, o *Originals) *Copy {
	c := Rebuild(saved, o)
	if c.Recognized() {
		c.Err = fmt.Errorf("%w", c.Err)
	}
	return c
}

// isStepError reports whether the error is the SDK's own, such as a timeout. Its wrapper is new each time, so only
// errors.Is and errors.As can test even the original.
func (n *node) isStepError() bool {
	return n.Verdict != nil && n.Verdict.Type != nil && *n.Verdict.Type == failure.StepErrorType
}

func (c *Copy) rebuild(n *node) error {
	if 0 < n.Known && n.Known <= len(wellKnown) {
		return wellKnown[n.Known-1]
	}
	if sentinel := c.originals.sentinel(n); sentinel != nil {
		c.tests.noteIs(sentinel, true) // errors.Is finds it without asking the copy
		return sentinel
	}
	e := standIn{node: n, copy: c}
	for _, cause := range n.Causes {
		if cause != nil {
			e.causes = append(e.causes, c.rebuild(cause))
		}
	}
	if v := n.Verdict; v != nil {
		return &failure.Error{
			Err:    append(e.causes, errors.New(n.Text))[0],
			Reason: v.Reason, Retry: v.Retry, After: v.After, Snooze: v.Snooze, ByPolicy: v.ByPolicy, Type: v.Type,
		}
	}
	if n.Joined {
		return &Joined{e}
	}
	return &Error{e}
}

// Error stands for an error with at most one cause.
type Error struct{ standIn }

// Unwrap returns the cause, or nil.
func (e *Error) Unwrap() error {
	if len(e.causes) == 0 {
		return nil
	}
	return e.causes[0]
}

// Joined stands for an error with a list of causes.
type Joined struct{ standIn }

// Unwrap returns the causes.
func (e *Joined) Unwrap() []error { return e.causes }

type standIn struct {
	node   *node
	causes []error
	copy   *Copy
}

func (e *standIn) Error() string { return e.node.Text }

func (e *standIn) saved() node { return *e.node }

// OriginalType is for failure.TypeOf.
func (e *standIn) OriginalType() string { return e.node.Type }

// Is reports whether the original would have matched the target, as far as its type, text and fields tell.
func (e *standIn) Is(target error) bool {
	matches := e.is(target)
	e.copy.tests.noteIs(target, matches)
	if matches {
		e.copy.recognized.Store(true)
	}
	return matches
}

func (e *standIn) is(target error) bool {
	if at := slices.Index(wellKnown, target); at >= 0 {
		return slices.Contains(e.node.Is, at+1)
	}
	t := reflect.TypeOf(target)
	if t == nil || t.String() != e.node.Type {
		return false
	}
	if cutText(target) == e.node.Text {
		return true
	}
	if _, hasMethod := target.(interface{ Is(error) bool }); !hasMethod {
		return false
	}
	built, whole := e.node.build(t, e.causes)
	return whole && built.Interface().(interface{ Is(error) bool }).Is(target)
}

// As sets a target of the original's type to a value with its plain fields. It also serves the interfaces for
// timeouts, such as net.Error, and for the status of a gRPC call.
func (e *standIn) As(target any) bool {
	to := reflect.ValueOf(target).Elem()
	if to.Kind() == reflect.Interface {
		return e.asInterface(to)
	}
	matches := to.Type().String() == e.node.Type
	e.copy.tests.noteAs(to.Type(), matches)
	if !matches {
		return false
	}
	built, whole := e.node.build(to.Type(), e.causes)
	to.Set(built)
	if whole {
		e.copy.recognized.Store(true)
	} else {
		e.copy.gaveAPart.Store(true)
	}
	return true
}

func (e *standIn) asInterface(to reflect.Value) bool {
	var offers []error
	if e.node.Timeout != nil {
		offers = append(offers, netError{e.node})
	}
	if saved := new(spb.Status); e.node.Status != nil && proto.Unmarshal(e.node.Status, saved) == nil {
		offers = append(offers, status.ErrorProto(saved))
	}
	for _, offer := range offers {
		if offer != nil && reflect.TypeOf(offer).Implements(to.Type()) {
			to.Set(reflect.ValueOf(offer))
			e.copy.recognized.Store(true)
			return true
		}
	}
	return false
}

type netError struct{ node *node }

func (e netError) Error() string   { return e.node.Text }
func (e netError) Timeout() bool   { return *e.node.Timeout }
func (e netError) Temporary() bool { return e.node.Temporary }
