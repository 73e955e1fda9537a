package failure

import (
	"errors"
	"fmt"

	"reparto/internal/text/clip"
)

const maxTypeLen = 128

// TypeOf returns the type of the outermost error that is more than a text or a wrapper; empty if
// there is none. Of joined errors the first one counts.
func TypeOf(err error) string {
	const deepest = 100 // an error may wrap itself
	for range deepest {
		name := fmt.Sprintf("%T", err)
		if standIn, ok := err.(interface{ OriginalType() string }); ok {
			name = standIn.OriginalType()
		}
		switch name {
		case "<nil>", "*errors.errorString":
			return ""
		case "*failure.Error", "*fmt.wrapError":
			err = errors.Unwrap(err)
		case "*errors.joinError", "*fmt.wrapErrors":
			joined, ok := err.(interface{ Unwrap() []error })
			if !ok || len(joined.Unwrap()) == 0 {
				return ""
			}
			err = joined.Unwrap()[0]
		default:
			return clip.Valid(name, maxTypeLen)
		}
	}
	return ""
}

// errorType returns the type for the failure of a result of Combine. A status is a method's answer,
// and has none.
func (e *Error) errorType() string {
	switch {
	case e.Type != nil:
		return clip.Valid(*e.Type, maxTypeLen)
	case e.Status != nil:
		return ""
	}
	return TypeOf(e.Err)
}
