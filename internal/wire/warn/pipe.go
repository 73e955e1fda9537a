package warn

import "sync"

// Signature is what a typed definition declares about a function.
type Signature struct{ HasArgument, HasResult bool }

// maxSignatures bounds the memory of a program that defines functions with ever new names.
const maxSignatures = 10_000

// signatures belongs to the process, because a task carries only the name of its definition.
var signatures = struct {
	sync.Mutex
	byFunction map[string]Signature
}{byFunction: map[string]Signature{}}

// Define records a definition for Log.Piped. A function has an argument or a result if any of its definitions has.
func Define(function string, s Signature) {
	signatures.Lock()
	defer signatures.Unlock()
	earlier, known := signatures.byFunction[function]
	if known || len(signatures.byFunction) < maxSignatures {
		signatures.byFunction[function] = Signature{s.HasArgument || earlier.HasArgument, s.HasResult || earlier.HasResult}
	}
}

// Pipe says that the task with this ID, of the function To, gets the result of a task of From as its payload.
type Pipe struct{ From, To, ID string }

// Piped warns if From is defined without a result, unless To is defined without an argument.
func (l *Log) Piped(p Pipe) {
	signatures.Lock()
	from, fromIsKnown := signatures.byFunction[p.From]
	to, toIsKnown := signatures.byFunction[p.To]
	signatures.Unlock()
	givesNothing := fromIsKnown && !from.HasResult
	needsNothing := toIsKnown && !to.HasArgument
	if givesNothing && !needsNothing {
		l.write("a chain pipes the empty result of a job that declares no result", p.From, "next", p.To, "task_id", p.ID,
			"do", "define the job with typed.DefineJobWithResult, or give the next task its own payload")
	}
}
