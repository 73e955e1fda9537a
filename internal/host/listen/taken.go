package listen

import (
	"errors"
	"fmt"
	"strings"
	"syscall"

	"reparto/internal/host/errno"
)

// openError is an error of Open. It keeps the address as it was given, since the system's error has the resolved one.
type openError struct {
	address string
	err     error
}

func (e *openError) Error() string { return e.err.Error() }
func (e *openError) Unwrap() error { return e.err }

// Flag is a command's flag that sets the address of a port.
type Flag struct {
	Name    string // such as "--grpc"
	Address string // as it was passed to Open
}

// ExplainTaken adds to err which of the flags to change, if err wraps an error of Open for an address that is in use.
// It returns any other error as it is.
func ExplainTaken(err error, flags ...Flag) error {
	failed, isFromOpen := errors.AsType[*openError](err)
	if !isFromOpen || !errno.Is(failed, syscall.EADDRINUSE) {
		return err
	}
	var names []string
	for _, f := range flags {
		if f.Address == failed.address {
			names = append(names, f.Name)
		}
	}
	switch len(names) {
	case 0:
		return err
	case 1:
		return fmt.Errorf("%w: give %s another address", err, names[0])
	}
	return fmt.Errorf("%w: give %s different addresses", err, strings.Join(names, " and "))
}
