package api_test

import (
	"fmt"
	"slices"

	"reparto/internal/core/task"
)

// statement is one instruction of a random workflow that the tests generate, such as "make a payment". Each task of the
// workflow runs a program: a list of statements. For each SDK, a test handler interprets these programs. The one for Go
// is in plan_interpreter_test.go, and the others are in testdata.
type statement struct {
	// Kind says what the handler does:
	//   pay        runs a step that executes the statements in `First`, and then pays at the simulated bank
	//   child      runs a child task, which has its own generated program
	//   fallback   runs the one statement in `First`; if that fails, runs `Then`
	//   batch      starts the child tasks in `First`, runs `Then`, and fails if a child has failed
	//   parallel   runs `First` and `Then` concurrently, waits for both, and fails if one has failed
	//   undo       registers a compensating task
	//   status     saves a checkpoint
	//   wait       receives a signal, or goes on after a second
	Kind string `json:"kind"`
	Name string `json:"name"`
	// Path is the full name of the step or child task: Name, with the names of the enclosing child tasks in front, as
	// in "item > charge". Retry plans use the same form.
	Path     string      `json:"path"`
	Function string      `json:"function"`
	Attempts int         `json:"attempts"`
	Millis   int         `json:"millis"`
	First    []statement `json:"first,omitempty"`
	Then     []statement `json:"then,omitempty"`
}

// author generates the random program that one task of the test's workflow runs. `scope` is the prefix of the full
// names of that task's steps, such as "item > ".
type author struct {
	*shop
	scope        string
	depth, names int
	hasCleanUp   bool
}

func (s *shop) generate(scope string, depth int) {
	a := &author{shop: s, scope: scope, depth: depth}
	kinds := []func() statement{a.work, a.work, a.fallback, a.fallback, a.cleanUp}
	if depth == 0 {
		kinds = append(kinds, a.batch)
	}
	if s.overlaps {
		kinds = append(kinds, a.parallel, a.parallel, a.nested)
	}
	if s.forEndUser {
		kinds = append(kinds, a.wait, a.wait, a.cleanUp)
	}
	for range 1 + s.dice.IntN(3) + 2*max(1-depth, 0) {
		s.programs[scope] = append(s.programs[scope], kinds[s.dice.IntN(len(kinds))]())
	}
}

func (a *author) named(kind string) statement {
	a.names++
	name := fmt.Sprint(kind, a.names)
	return statement{Kind: kind, Name: name, Path: a.scope + name}
}

func (a *author) addCall(path string) *shopCall {
	a.calls[path] = &shopCall{path: path, scope: a.scope, afterCleanUp: a.hasCleanUp}
	return a.calls[path]
}

func (a *author) work() statement {
	if a.depth == 2 || a.dice.IntN(4) > 0 {
		return a.payment()
	}
	return a.child(a.named("child").Name, a.function())
}

// function picks a random function name: "ask", which the end user may submit, or "internal", which only handlers may
// submit.
func (a *author) function() string { return []string{"ask", "internal"}[a.dice.IntN(2)] }

func (a *author) child(name, function string) statement {
	s := statement{Kind: "child", Name: name, Path: a.scope + name, Function: function}
	a.addCall(s.Path).userMaySubmit = function == "ask"
	a.generate(s.Path+task.Inside, a.depth+1)
	return s
}

func (a *author) payment() statement {
	s := a.named("pay")
	s.Attempts, s.Millis = 1+a.dice.IntN(2), []int{0, 3, 10, 60}[a.dice.IntN(4)]
	if a.forEndUser { // make steps slow, so that the user's API requests often arrive while a step runs
		s.Millis *= 20
	}
	c := a.addCall(s.Path)
	c.outages, c.losesReply = []int{0, 0, 2, 3}[a.dice.IntN(4)], a.dice.IntN(2) == 0
	return s
}

func (a *author) wait() statement { return a.named("wait") }

func (a *author) cleanUp() statement {
	a.hasCleanUp = true
	s := a.named("undo")
	s.Function = a.function()
	a.cleanUps[s.Path] = &shopCleanUp{scope: a.scope}
	return s
}

func (a *author) fallback() statement {
	s := statement{Kind: "fallback", First: []statement{a.work()}}
	hadCleanUp := a.hasCleanUp
	switch a.dice.IntN(5) {
	case 0:
		s.Then = append(s.Then, a.cleanUp())
	case 1:
		s.Then = append(s.Then, a.named("status"))
	}
	s.Then = append(s.Then, a.handling(s.First, a.work()))
	// The fallback branch may never run. So later statements must not assume that a compensating task from that branch
	// is registered.
	a.hasCleanUp = hadCleanUp
	return s
}

// handling records that `call` is the fallback for the statements in `failed`: the handler continues with `call` after
// it has caught their failures. It returns `call` unchanged.
func (a *author) handling(failed []statement, call statement) statement {
	for _, each := range failed {
		a.calls[call.Path].handles = append(a.calls[call.Path].handles, a.calls[each.Path])
	}
	return call
}

func (a *author) batch() statement {
	s := a.named("batch")
	s.Function = a.function()
	for i := range 3 {
		s.First = append(s.First, a.child(fmt.Sprint(s.Name, "/", i), s.Function))
	}
	if a.dice.IntN(2) == 0 {
		s.Then = []statement{a.handling(s.First, a.payment())}
	}
	return s
}

// branch generates payment steps that will overlap with a different step: in parallel with it, or nested inside it.
func (a *author) branch() []statement {
	a.overlapping[a.scope] = true
	first := []statement{a.payment()}
	switch a.dice.IntN(3) {
	case 0:
		return []statement{{Kind: "fallback", First: first, Then: []statement{a.handling(first, a.payment())}}}
	case 1:
		return slices.Concat(first, []statement{a.payment()})
	}
	return first
}

func (a *author) parallel() statement {
	return statement{Kind: "parallel", First: a.branch(), Then: a.branch()}
}

func (a *author) nested() statement {
	s := a.payment()
	s.First, s.Attempts = a.branch(), 1
	return s
}
