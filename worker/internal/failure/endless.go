package failure

import (
	"fmt"
	"slices"
)

// Causes returns the errors that err wraps or joins.
func Causes(err error) (causes []error) {
	defer func() { _ = recover() }() // the method of a nil pointer

	switch e := err.(type) { //nolint:errorlint // this walks the tree
	case interface{ Unwrap() error }:
		causes = []error{e.Unwrap()}
	case interface{ Unwrap() []error }:
		causes = slices.Clone(e.Unwrap())
	}
	return slices.DeleteFunc(causes, func(cause error) bool { return cause == nil })
}

// Finite returns err, or a stand-in if it is among its own causes: errors.Is would never return for that.
func Finite(err error) error {
	// A loop that joins its errors one by one makes a chain as long as itself.
	const deepest = 1 << 20
	if err != nil && deeperThan(err, deepest) {
		return fmt.Errorf("a %T that wraps itself", err)
	}
	return err
}

func deeperThan(err error, limit int) bool {
	type cause struct {
		err   error
		depth int
	}
	for open := []cause{{err, 0}}; len(open) > 0; {
		last := open[len(open)-1]
		if last.depth > limit {
			return true
		}
		open = open[:len(open)-1]
		for _, next := range Causes(last.err) {
			open = append(open, cause{next, last.depth + 1})
		}
	}
	return false
}
