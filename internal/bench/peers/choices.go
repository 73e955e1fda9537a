package main

import (
	"context"
	"slices"
)

// calls are the choices for a task whose client waits for the result.
var calls = part{
	name: "choices", axis: "tasks in flight", base: base, points: smallTasks,
	rows: []row{repartoSDK, repartoFunc, natsBlocking, natsAsync, gearmanLibrary, gearmanBest, rabbitRPC},
}

// toDone names the load in which workers run the tasks as they are enqueued.
const toDone = "to done"

// choices runs the part that compares Reparto with what users would pick instead, for calls and for
// durable tasks.
func (o options) choices(ctx context.Context) (document, []result, int) {
	called, failures := calls.rounds(ctx, o)
	systems := o.runnable(repartoFile, repartoSQL, jetStreamDefault, jetStreamAlways, riverQueue, bullMQ, bullMQAlways, celery)
	stored, more := o.durableRounds(ctx, systems, []load{
		{"1", 2_000 * o.scale, 1, 9, false},
		{"64", 40_000 * o.scale, 64, 9, false},
		{"1024", 100_000 * o.scale, 1024, 9, false},
		{toDone, 50_000 * o.scale, 1024, 9, true},
	})
	d := calls.document(called)
	d.title = "tasks of 9 bytes a second, by the number in flight"
	d.summary = choicesSummary(called, systems, stored)
	d.legend += "\n" + d.summary.writer().Render()
	return d, slices.Concat(called, stored), failures + more
}

// choicesSummary returns a line for each system that has results. Its rates have their ratio to the
// first line of their half.
func choicesSummary(called []result, systems []contender, stored []result) grid {
	g := grid{head: []string{"system", "syncs", "1", "64", "1,024", "1,024, " + toDone}}
	add := func(name, syncing, base string, results []result) {
		if !slices.ContainsFunc(results, func(r result) bool { return r.Row == name }) {
			return
		}
		line := []string{name, syncing}
		for _, at := range []string{"1", "64", "1024", toDone} {
			line = append(line, rateWithRatio(results, name, base, at))
		}
		g.body = append(g.body, line)
	}
	g.body = append(g.body, []string{"**Calls**", "", "", "", "", ""})
	for _, r := range calls.rows {
		add(r.name, "never", base, called)
	}
	g.body = append(g.body, []string{"**Durable tasks**", "", "", "", "", ""})
	for _, c := range systems {
		add(c.name, c.syncing, repartoFile.name, stored)
	}
	return g
}

// rateWithRatio returns a row's rate at a point, and its ratio to that of another row.
func rateWithRatio(results []result, name, base, at string) string {
	of := pick(results, name, at)
	if len(of) == 0 {
		return ""
	}
	rate := count(medianOf(of, rateOf))
	if r := medianRatio(of, pick(results, base, at)); r != "" && name != base {
		rate += " (" + r + ")"
	}
	return rate
}
