package api

import (
	"errors"

	"reparto/internal/wire/entries"
)

// undecoded is the refusal of a message with too many entries.
type undecoded struct {
	*refusal
	cause error
}

func (u undecoded) Unwrap() []error { return []error{u.refusal, u.cause} }

// Undecoded converts an error of package entries to an error for the peer, whose reason is that
// of the field if the contract has one. It returns other errors, and nil, unchanged.
func Undecoded(err error) error {
	excess, ok := errors.AsType[*entries.TooManyError](err)
	if !ok {
		return err
	}
	return undecoded{invalid(excess.Field, excess.Problem()), err}
}
