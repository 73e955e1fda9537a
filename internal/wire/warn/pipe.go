package warn

import "sync"

// Signature says whether the typed definition of a job or function declares an argument and a result.
type Signature struct{ HasArgument, HasResult bool }

// maxSignatures limits how many signatures are remembered, in case a program keeps generating new function names.
const maxSignatures = 10_000

// signatures has the Signature of each defined function. It is global, because a task has only its function's name, and
// no reference to the definition.
var signatures = struct {
	sync.Mutex
	byFunction map[string]Signature
}{byFunction: map[string]Signature{}}

// Define records whether a function has an argument and a result, so that Log.Piped can warn when a task expects a
// result from a function that has none. If a function is defined several times, it counts as having an argument or a
// result if any of the definitions has one.
func Define(function string, s Signature) {
	signatures.Lock()
	defer signatures.Unlock()
	earlier, known := signatures.byFunction[function]
	if known || len(signatures.byFunction) < maxSignatures {
		signatures.byFunction[function] = Signature{s.HasArgument || earlier.HasArgument, s.HasResult || earlier.HasResult}
	}
}

// Pipe describes a task that takes another task's result as its payload. `From` is the function that produces the
// result, `To` is the function that receives it, and `ID` identifies the receiving task.
type Pipe struct{ From, To, ID string }

// Piped warns if a task takes its payload from the result of a function that is defined without a result. There is no
// warning if the receiving function takes no argument anyway.
func (l *Log) Piped(p Pipe) {
	signatures.Lock()
	from, fromIsKnown := signatures.byFunction[p.From]
	to, toIsKnown := signatures.byFunction[p.To]
	signatures.Unlock()
	givesNothing := fromIsKnown && !from.HasResult
	needsNothing := toIsKnown && !to.HasArgument
	if givesNothing && !needsNothing {
		l.write("a chain pipes the empty result of a job that declares no result", p.From, "next", p.To, "task_id", p.ID,
			"do", "nothing, if the next task reads no payload; "+
				"otherwise define the job with typed.DefineJobWithResult, or give the next task its own payload")
	}
}
