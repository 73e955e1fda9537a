package task

import (
	"strings"

	"reparto/internal/text/clip"
)

// MaxStepError limits StepTry.LastError, in bytes.
const MaxStepError = 1024

// StepTry is a try of a step that has not ended, as its worker reports it. The zero value means that no step runs.
type StepTry struct {
	Name string
	// Number is that of the try, from 1.
	Number int32
	// LastError is the error of the try before, or empty.
	LastError string
}

// Clean returns a worker's report within the limits. The result does not keep the strings of t in memory.
func (t StepTry) Clean() StepTry {
	name := CleanStepName(t.Name)
	if name == "" {
		return StepTry{}
	}
	return StepTry{Name: name, Number: max(t.Number, 1), LastError: cleanPrefix(t.LastError, MaxStepError)}
}

// Bytes returns the memory of its strings.
func (t StepTry) Bytes() int { return len(t.Name) + len(t.LastError) }

// CleanStepName cuts the name of a step in a worker's report to MaxStepName bytes of UTF-8. The result does not
// keep name in memory.
func CleanStepName(name string) string { return cleanPrefix(name, MaxStepName) }

func cleanPrefix(s string, limit int) string {
	return strings.Clone(clip.Valid(s, limit))
}
