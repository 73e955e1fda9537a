package problem

import (
	"slices"

	"reparto/internal/text/shell"
)

const (
	// reminder is the LogAfter of a kind whose cause gets a log line where it happens.
	reminder = usualPause

	// noWorker says why no worker takes the tasks of a function. bringWorker is the remedy, up to its last {{else}}.
	noWorker = "{{if .workers_paused}}the workers of {{.function}} have paused" +
		"{{else if .lacks_relay}}no worker at this balancer takes the streams of {{.function}}" +
		"{{else}}no worker offers {{.function}}{{end}}"
	bringWorker = "{{if .workers_paused}}see in their logs why their servers are not ready" +
		"{{else if .lacks_relay}}connect a worker that serves streams to each balancer, since streams don't cross the link" +
		"{{else if .server}}start a worker with --forward {{.server}}=URL{{else}}"
	// lastWorker follows a sentence with noWorker.
	lastWorker = "{{with .last_worker}}; the worker {{.}} left last, {{$.left_ago}} ago{{end}}"
	waiting    = "; tasks that wait: {{.count}}, the oldest for {{.waited}}"
)

func ofFunction(name string) func(*Fact) []string {
	return func(f *Fact) []string { return shell.Arguments(name, []string{f.Function}) }
}

func ofSubject(name string) func(*Fact) []string {
	return func(f *Fact) []string { return shell.Arguments(name, []string{f.Subject}) }
}

// Table declares all kinds, in the order in which problems are listed. It must not be modified.
var Table = slices.Concat(balancerRows, stallRows, poolRows, queueRows, workerRows, storeRows, blobRows)
