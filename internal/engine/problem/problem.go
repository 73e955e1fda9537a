// Package problem is the one list of what is wrong with a balancer, its workers and its tasks.
//
// A part reports a Fact to the Board, and takes it back when it is over. The Row of the fact's kind in Table says how
// severe it is, how long it must last, and what people read of it. The log, the API, the console, doctor and the
// metrics only format the list.
//
//	var b problem.Board
//	b.Set(problem.Backlog, problem.Fact{Details: problem.Details("error", err)})
//	facts, _ := b.List()
//	facts[0].Describe()
//	b.Set(problem.Backlog) // it has ended
//
// A new kind needs a row in the table_*.go of its subject, a detector, and a translation in the console. Then
// "make appendix" adds it to the manual.
package problem

import (
	"log/slog"
	"strings"
	"time"

	"reparto/internal/text/shell"
)

// Fact is one thing that is wrong, as a detector reports it.
type Fact struct {
	Kind Kind
	// Function is the one that it concerns; empty: any.
	Function string
	// Subject tells the facts of one kind and function apart. Row.Subject says what it is.
	Subject string
	// For is how long it has lasted. A detector that does not know leaves it 0, and the Board counts from the first
	// report.
	For time.Duration
	// Delay replaces Row.Delay, if that depends on an option.
	Delay time.Duration
	// Details are the values in its texts, and the attributes of its log line: texts, integers, durations and flags.
	Details []slog.Attr
	// Errors are examples. The log leaves them out, since handlers have written their messages.
	Errors []Error
}

// Error is the latest of some similar errors of tasks.
type Error struct {
	// Count is 0 if they are not counted.
	Count int64
	// TaskID is set only if the task is stored.
	TaskID, WorkerID            string
	Reason, Type, Step, Message string
	At                          time.Time
}

// Details converts pairs of a name and a value, as slog does. It leaves out empty texts.
func Details(pairs ...any) (all []slog.Attr) {
	for _, a := range slog.Group("", pairs...).Value.Group() {
		switch a.Value.Kind() {
		case slog.KindInt64, slog.KindDuration, slog.KindBool:
			all = append(all, a)
		default:
			if text := a.Value.String(); text != "" {
				all = append(all, slog.String(a.Key, text))
			}
		}
	}
	return all
}

// Detail returns the value of a detail as a string, an int64, a time.Duration or a bool; nil if the fact lacks it.
func (f *Fact) Detail(name string) any {
	for _, a := range f.Details {
		if a.Key == name {
			return a.Value.Any()
		}
	}
	return nil
}

// Description is what people read of a Fact.
type Description struct {
	// Text and Remedy are clauses, without a final period.
	Text, Remedy string
	// Command has the arguments of the reparto command that follows Remedy; nil if there is none.
	Command []string
	// FileKeys replaces a Command that the balancer would refuse. It has the lines for the file of --functions.
	FileKeys []string
}

// Describe fills in the texts of the fact's Row.
func (f *Fact) Describe() Description {
	row, values := f.Kind.Row(), f.values()
	d := Description{Text: Fill(row.Text, values), Remedy: Fill(row.Remedy, values)}
	if row.Command != nil {
		d.Command = row.Command(f)
	}
	if row.Limits == nil {
		return d
	}
	var flags []string
	for _, name := range row.Limits {
		value := values[strings.ReplaceAll(name, "-", "_")]
		flags = append(flags, "--"+name, value)
		d.FileKeys = append(d.FileKeys, name+": "+value)
	}
	if f.Detail("limits_in_file") != true {
		d.Command, d.FileKeys = shell.Arguments("functions limits", []string{f.Function}, flags...), nil
	}
	return d
}

// Advice returns the remedy with its command or its keys. flags say how the command reaches the balancer.
func (d *Description) Advice(flags ...string) string {
	switch {
	case d.Command != nil:
		return d.Remedy + `: "` + shell.Line(d.Command, flags...) + `"`
	case d.FileKeys != nil:
		return d.Remedy + ": {" + strings.Join(d.FileKeys, ", ") + "} in the file of --functions"
	}
	return d.Remedy
}

// Stall is a problem that keeps the balancer itself from making progress. It travels as JSON between balancers.
type Stall struct {
	Kind Kind
	// Function is the only one that it concerns; empty: any.
	Function string `json:",omitempty"`
	// Problem and Remedy are as Text and Remedy in a Description.
	Problem, Remedy string
	For             time.Duration
	// Balancer is its name, in a list of several balancers.
	Balancer string `json:",omitempty"`
}

// Stalls describes those of the facts that are stalls.
func Stalls(facts []Fact) (all []Stall) {
	for i := range facts {
		if f := &facts[i]; f.Kind.IsStall() {
			d := f.Describe()
			all = append(all, Stall{Kind: f.Kind, Function: f.Function, Problem: d.Text, Remedy: d.Remedy, For: f.For})
		}
	}
	return all
}
