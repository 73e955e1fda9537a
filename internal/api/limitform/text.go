// Package limitform converts the limits of a function to and from their other forms: text, for
// the command line and the console; the file of balancer --functions; and the contract.
//
//	for _, f := range limitform.Fields {
//		err := f.Set(&l, form[f.Name])
//	}
//	err = limitform.Check(function, &l)
//
// Package balance applies them.
package limitform

import (
	"cmp"
	"fmt"
	"slices"
	"strconv"
	"strings"
	"time"

	"reparto/internal/core/task"
	"reparto/internal/text/parse"
	"reparto/internal/wire/method"
)

// Field is one part of the limits as text. The empty text is its default.
type Field struct {
	// Name is that of the flag, and of the key in the file.
	Name string
	// Usage is the help of the flag.
	Usage string
	// Choices are the allowed texts, the default first; nil if there are too many to list.
	Choices []string
	// Lines means that the text has a line PATTERN=VALUE for each of some keys.
	Lines bool
	// Under is the Name of the Field whose flag and key also take these lines; then Name is only
	// that of the console's input.
	Under string
	Get   func(*task.FunctionLimits) string
	// Set checks only the syntax; see task.FunctionLimits.Check.
	Set func(l *task.FunctionLimits, text string) error
}

// Key returns the name of the flag and of the key in the file that set the field.
func (f *Field) Key() string { return cmp.Or(f.Under, f.Name) }

// Fields are all parts of the limits, in the order in which they are shown.
var Fields = []Field{
	number("max-running", "at most `N` tasks of the function run at a time", func(l *task.FunctionLimits) *int { return &l.MaxRunning }),
	rate("rate", "tasks of the function start at this `RATE` at most, such as 50/s or 100/15m", func(l *task.FunctionLimits) *task.Rate { return &l.Rate }),
	number("burst", "after a pause, `N` tasks may start at once (default 1 more than the rate allows in 100ms)", func(l *task.FunctionLimits) *int { return &l.Rate.Burst }),
	number("key-max-running", "at most `N` tasks of each key run at a time; repeat it as PATTERN=N for keys with another limit, such as paid-*=10",
		func(l *task.FunctionLimits) *int { return &l.KeyMaxRunning }),
	byPattern("key-max-running", getMaxRunningFor, setMaxRunningFor),
	rate("key-rate", "tasks of each key start at this `RATE` at most; repeat it as PATTERN=RATE for keys with another", func(l *task.FunctionLimits) *task.Rate { return &l.KeyRate }),
	byPattern("key-rate", getRatesFor, setRatesFor),
	number("key-burst", "after a pause, `N` tasks of a key may start at once (default as for --burst); PATTERN=N for a pattern of --key-rate",
		func(l *task.FunctionLimits) *int { return &l.KeyRate.Burst }),
	byPattern("key-burst", getBurstsFor, setBurstsFor),
	{Name: "key-weight", Lines: true, Usage: "give keys more turns by a `PATTERN=WEIGHT`, such as acme=2 or paid-*=5; repeat it for each weight", Get: getWeights, Set: setWeights},
	choice("on-limit", "`ACTION` for a new task at a limit: wait, refuse, keep-latest, which cancels older queued tasks of its key, or keep-first, which answers with the unfinished task of its key",
		[]string{"wait", "refuse", "keep-latest", "", "keep-first"}, func(l *task.FunctionLimits) *task.OnLimit { return &l.OnLimit }),
	choice("admit", "which `TASKS` are accepted: all, or would-meet-deadline",
		[]string{"all", "would-meet-deadline"}, func(l *task.FunctionLimits) *task.Admit { return &l.Admit }),
	choice("scope", "`WHERE` the limits hold: at each balancer, or in the whole cluster",
		[]string{"balancer", "cluster"}, func(l *task.FunctionLimits) *task.Scope { return &l.Scope }),
	choice("key-order", "`ORDER` of the tasks of a key: none, or strict, which starts each only after the one before has its outcome",
		[]string{"none", "strict"}, func(l *task.FunctionLimits) *task.KeyOrder { return &l.KeyOrder }),
	duration("key-debounce", "a task waits for this `DURATION`, and a newer one of its key replaces it", func(l *task.FunctionLimits) *time.Duration { return &l.KeyDebounce }),
	duration("key-debounce-max", "constant traffic postpones the run of a key by this `DURATION` at most (default ten times --key-debounce)",
		func(l *task.FunctionLimits) *time.Duration { return &l.KeyDebounceMax }),
	choice("balance", "`POLICY` that chooses among the free workers: round-robin, least-busy, or by-key, which prefers one worker for each key",
		[]string{"round-robin", "least-busy", "by-key"}, func(l *task.FunctionLimits) *task.Balance { return &l.Balance }),
	duration("max-wait", "a call that has not started after this `DURATION` ends with TASK_EXPIRED; jobs wait on",
		func(l *task.FunctionLimits) *time.Duration { return &l.MaxWait }),
	defaultMaxAttempts, defaultAttemptTimeout, defaultRetention,
}

func number(name, usage string, at func(*task.FunctionLimits) *int) Field {
	return Field{Name: name, Usage: usage,
		Get: func(l *task.FunctionLimits) string { return strings.TrimPrefix(strconv.Itoa(*at(l)), "0") },
		Set: func(l *task.FunctionLimits, text string) error {
			n, err := parse.Int(cmp.Or(strings.TrimSpace(text), "0"), strconv.IntSize)
			if *at(l) = int(n); err != nil {
				return fmt.Errorf("%s is %.64q; give a whole number", name, text)
			}
			return nil
		},
	}
}

// rate returns the Field of a rate. Removing the rate removes its burst too.
func rate(name, usage string, at func(*task.FunctionLimits) *task.Rate) Field {
	return Field{Name: name, Usage: usage,
		Get: func(l *task.FunctionLimits) string { return at(l).String() },
		Set: func(l *task.FunctionLimits, text string) error {
			return setRate(name, at(l), text)
		},
	}
}

func setRate(name string, r *task.Rate, text string) error {
	if text = strings.TrimSpace(text); text == "" || text == "0" {
		*r = task.Rate{}
		return nil
	}
	n, per, err := parse.Rate(text)
	if err != nil || n == 0 {
		return fmt.Errorf("%s is %.64q; give a number of tasks per time, such as 50/s, 100/15m or 1000/1d, or 0 for no limit", name, text)
	}
	r.Count, r.Per = n, per
	return nil
}

// choice returns the Field of an enumeration. It also accepts the spelling of the contract,
// such as KEEP_LATEST. An empty choice stands for a number that is not used.
func choice[T ~int32](name, usage string, choices []string, at func(*task.FunctionLimits) *T) Field {
	named := slices.DeleteFunc(slices.Clone(choices), func(c string) bool { return c == "" })
	return Field{Name: name, Usage: usage, Choices: named,
		Get: func(l *task.FunctionLimits) string {
			if i := int(*at(l)); i > 0 && i < len(choices) {
				return choices[i]
			}
			return ""
		},
		Set: func(l *task.FunctionLimits, text string) error {
			i := slices.Index(choices, cmp.Or(strings.ReplaceAll(strings.ToLower(strings.TrimSpace(text)), "_", "-"), choices[0]))
			if i < 0 {
				return fmt.Errorf("%s is %.64q; give one of %s", name, text, strings.Join(named, ", "))
			}
			*at(l) = T(i)
			return nil
		},
	}
}

// Check returns a *task.InvalidError unless a function can have these limits.
func Check(function string, l *task.FunctionLimits) error {
	if _, isMethod := method.ServiceOf(function); isMethod && l.ClusterWide() {
		return &task.InvalidError{Field: "limits", Problem: "keep-first, scope, key_order and key_debounce need tasks that are stored, and calls of a gRPC method or an HTTP server are not; remove them"}
	}
	return cmp.Or(task.CheckFunction(function), l.Check())
}

// CheckMissingScope is for limits without a named scope on a store that balancers can share. It refuses keep-latest,
// since old data could then overwrite new data that another balancer has accepted.
func CheckMissingScope(l *task.FunctionLimits) error {
	if l.OnLimit != task.KeepLatest {
		return nil
	}
	return &task.InvalidError{Field: "limits", Problem: "keep-latest needs a scope in a cluster: " +
		"give the scope cluster, or balancer if each balancer may compare only its own tasks"}
}

// CheckGivenScope is for limits whose scope was named, rather than left at its default. It returns
// a *task.InvalidError if another of their settings would override it.
func CheckGivenScope(l *task.FunctionLimits) error {
	if l.Scope == task.ScopeBalancer && l.Lined() {
		return &task.InvalidError{Field: "limits", Problem: "keep-first, key_order and key_debounce hold for the whole cluster, and scope is balancer; leave the scope out, or remove them"}
	}
	return nil
}
