package failure

import (
	"fmt"
	"reflect"
	"runtime"
	"strings"

	"reparto/internal/text/clip"
)

const (
	// maxStackLen is the contract's limit, in bytes.
	maxStackLen = 8 << 10
	maxCauses   = 32
	maxCauseLen = 2 << 10
	maxFrames   = 32
)

// sdk is the path of package worker.
var sdk = strings.TrimSuffix(reflect.TypeFor[Error]().PkgPath(), "/internal/failure")

// Callers returns the stack of its caller. In a function that was deferred, and runs because of a
// panic, it includes the place of the panic.
func Callers() []uintptr {
	var pcs [maxFrames]uintptr
	return pcs[:runtime.Callers(2, pcs[:])]
}

// Stack describes err for Failure.stack: its chain of causes, and where it was first wrapped.
func Stack(err error) string { return new(trace).describe(err) }

// Types is Stack without the texts of the errors.
func Types(err error) string { return (&trace{onlyTypes: true}).describe(err) }

func (t *trace) describe(err error) string {
	t.addError(err, "", "")
	t.addFrames(t.callers)
	return bounded(t.String())
}

// PanicStack describes a panic: its message, the chain of causes if its value is an error, and
// where it happened.
func PanicStack(message string, value any, callers []uintptr) string {
	var t trace
	t.WriteString(clip.Valid(message, maxCauseLen) + "\n")
	if err, ok := value.(error); ok {
		if _, byRuntime := err.(runtime.Error); !byRuntime { //nolint:errorlint // the message has all of this very value
			t.addError(err, "", "caused by ")
		}
	}
	t.addFrames(callers)
	return bounded(t.String())
}

type trace struct {
	strings.Builder
	onlyTypes bool
	causes    int
	callers   []uintptr // of the last Error in the chain that has any
}

// addError adds a line for err and for each of its causes. Joined errors are indented.
func (t *trace) addError(err error, indent, label string) {
	defer func() {
		if recover() != nil {
			fmt.Fprintf(t, "%sa method of %T panicked\n", indent, err)
		}
	}()
	if t.causes++; err == nil || t.causes > maxCauses {
		return
	}
	switch e := err.(type) { //nolint:errorlint // this walks the chain
	case *Error:
		if e.Callers != nil {
			t.callers = e.Callers
		}
		t.addError(e.Err, indent, label)
	case interface{ Unwrap() []error }:
		t.addLine(err, indent, label)
		for _, each := range e.Unwrap() {
			t.addError(each, indent+"  ", "caused by ")
		}
	case interface{ Unwrap() error }:
		t.addLine(err, indent, label)
		t.addError(e.Unwrap(), indent, "caused by ")
	default:
		t.addLine(err, indent, label)
	}
}

// addLine uses %+v, with which the errors of several libraries print their own stacks.
func (t *trace) addLine(err error, indent, label string) {
	if t.onlyTypes {
		fmt.Fprintf(t, "%s%s%T\n", indent, label, err)
		return
	}
	text := strings.ReplaceAll(clip.Valid(fmt.Sprintf("%+v", err), maxCauseLen), "\n", "\n    "+indent)
	fmt.Fprintf(t, "%s%s%T: %s\n", indent, label, err, text)
}

// addFrames adds the frames that are neither the runtime's nor the SDK's.
func (t *trace) addFrames(callers []uintptr) {
	frames, gap := runtime.CallersFrames(callers), "\n"
	for more := len(callers) > 0; more; {
		var f runtime.Frame
		f, more = frames.Next()
		if !strings.HasPrefix(f.Function, "runtime.") && !strings.HasPrefix(f.Function, sdk+".") && !strings.HasPrefix(f.Function, sdk+"/") {
			fmt.Fprintf(t, "%s%s\n\t%s:%d\n", gap, f.Function, f.File, f.Line)
			gap = ""
		}
	}
}

// bounded returns a stack as valid UTF-8, and cuts the middle of one that is too long.
func bounded(stack string) string {
	const gap = "\n[…]\n"
	stack = strings.ToValidUTF8(strings.TrimRight(stack, "\n"), "\uFFFD")
	if len(stack) <= maxStackLen {
		return stack
	}
	half := (maxStackLen - len(gap)) / 2
	return clip.Head(stack, half) + gap + clip.Tail(stack, half)
}
