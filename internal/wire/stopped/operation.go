package stopped

import (
	"context"
	"fmt"
	"path"
	"reflect"
	"runtime"
	"slices"
	"strings"
	"unicode"
)

// Operation describes, only for a log, the operation of the SDK that has given a handler its stop.
type Operation struct {
	// Name is such as "client.Client.Submit". It is empty for work that the SDK does in a goroutine of its own.
	Name string
	// CalledAt is the program's file and line, or empty.
	CalledAt string
}

type nameKey struct{}

// NoteFor is Note for an operation whose name the stack does not show, such as one that ends with a callback.
func NoteFor(ctx context.Context, name string, err error) error {
	if err == nil {
		return nil
	}
	return Note(context.WithValue(ctx, nameKey{}, name), err)
}

// module is the prefix of the names of all functions of the SDK.
var module = strings.TrimSuffix(reflect.TypeFor[Key]().PkgPath(), "internal/wire/stopped")

// Current returns the operation in which the calling goroutine is: the outermost exported function between here and
// the program's code.
func Current(ctx context.Context) Operation {
	if name, isNamed := ctx.Value(nameKey{}).(string); isNamed {
		return Operation{Name: name}
	}
	var callers [64]uintptr
	frames := runtime.CallersFrames(callers[:runtime.Callers(1, callers[:])])
	var op Operation
	for more := true; more; {
		var frame runtime.Frame
		frame, more = frames.Next()
		if !isOfSDK(frame.Function) {
			if op.Name != "" && !strings.HasPrefix(frame.Function, "runtime.") {
				op.CalledAt = fmt.Sprintf("%s:%d", frame.File, frame.Line)
			}
			break
		}
		if name := exportedName(frame.Function); name != "" {
			op.Name = name
		}
	}
	return op
}

func isOfSDK(function string) bool {
	return slices.ContainsFunc([]string{"client.", "client/", "worker.", "worker/", "internal/wire/"},
		func(prefix string) bool { return strings.HasPrefix(function, module+prefix) })
}

var punctuation = strings.NewReplacer("[...]", "", "(*", "", ")", "")

// exportedName turns "reparto/client.(*Client).WaitAll.func1" into "client.Client.WaitAll". It returns "" for a
// function that programs can't call.
func exportedName(function string) string {
	if strings.Contains(function, "/internal/") {
		return ""
	}
	parts := strings.Split(punctuation.Replace(path.Base(function)), ".")
	closure := slices.IndexFunc(parts, func(part string) bool { return strings.HasPrefix(part, "func") })
	if closure > 0 {
		parts = parts[:closure]
	}
	if slices.ContainsFunc(parts[1:], isUnexported) {
		return ""
	}
	return strings.Join(parts, ".")
}

func isUnexported(name string) bool { return strings.IndexFunc(name, unicode.IsUpper) != 0 }
