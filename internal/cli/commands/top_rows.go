package commands

import (
	"cmp"
	"fmt"
	"slices"
	"strconv"
	"strings"
	"time"

	"reparto/client/admin"
)

// row is a function or a worker in a table.
type row struct {
	name   string // the original name, for actions; not safe to print
	paused bool
	cells  []cell
	node   string // of a worker, with --cluster
}

// cell has the text to show, and the value to sort by if the column is numeric.
type cell struct {
	text  string
	value float64
}

var functionColumns = []column{
	{head: "FUNCTION", least: 16}, {head: "STATE"}, {head: "QUEUED", numeric: true}, {head: "RUNNING", numeric: true},
	{head: "SCHED", numeric: true, rank: 5}, {head: "OLDEST", numeric: true, rank: 1}, {head: "IN/s", numeric: true, rank: 4},
	{head: "OUT/s", numeric: true}, {head: "FAILED", numeric: true, rank: 3}, {head: "WORKERS", numeric: true},
	{head: "FREE", numeric: true, rank: 1}, {head: "DISPATCH", numeric: true, rank: 6}, {head: "RUN", numeric: true, rank: 2},
}

var workerColumns = []column{
	{head: "WORKER", least: 15}, {head: "ADDRESS", least: 15, rank: 1}, {head: "STATE"}, {head: "SLOTS", numeric: true},
	{head: "DONE/s", numeric: true}, {head: "DONE", numeric: true, rank: 2}, {head: "HEARD", numeric: true, rank: 3},
}

func number(n int64) cell      { return cell{strconv.FormatInt(n, 10), float64(n)} }
func perSecond(v float64) cell { return cell{fmt.Sprintf("%.1f", v), v} }
func word(s string) cell       { return cell{text: s} }

// latency formats p50/p99; the column is sorted by p99.
func latency(l admin.Latency) cell {
	if l.Count == 0 {
		return cell{"-", 0}
	}
	return cell{brief(l.P50) + "/" + brief(l.P99), l.P99.Seconds()}
}

// brief formats a duration with two or three digits.
func brief(d time.Duration) string {
	switch {
	case d < time.Millisecond:
		return d.Round(time.Microsecond).String()
	case d < 10*time.Millisecond:
		return d.Round(100 * time.Microsecond).String()
	}
	return span(d)
}

func functionRows(p *picture) (rows []row) {
	for _, f := range p.functions {
		rows = append(rows, functionRow(f))
	}
	return rows
}

func functionRow(f admin.Function) row {
	state := "open"
	if f.Paused {
		state = "paused"
	} else if f.Limited > 0 {
		state = "limited"
	}
	return row{name: f.Name, paused: f.Paused, cells: []cell{
		word(clean(f.Name)), word(state), number(f.Queued), number(f.Running), number(f.Scheduled), {oldest(f.OldestAge), f.OldestAge.Seconds()},
		perSecond(f.SubmittedRate), perSecond(f.FinishedRate), number(f.Failed),
		number(int64(f.Workers)), number(int64(f.FreeSlots)), latency(f.DispatchLatency), latency(f.RunTime),
	}}
}

// workerRows computes rates from the previous state, if there is one.
func workerRows(p, before *picture) (rows []row) {
	done := map[string]int64{}
	if before != nil {
		for _, w := range before.workers {
			done[w.SessionID] = w.Done
		}
	}
	for _, w := range p.workers {
		rate := cell{"-", -1}
		if was, known := done[w.SessionID]; known {
			rate = perSecond(float64(w.Done-was) / max(p.at.Sub(before.at).Seconds(), 0.001))
		}
		r := row{name: w.ID, node: w.Node, cells: []cell{
			word(clean(w.ID)), word(peerAddress(w.Address)), word(workerState(w)), slotsOf(w), rate, number(w.Done),
			{span(w.LastHeard), w.LastHeard.Seconds()},
		}}
		if p.cluster {
			r.cells = slices.Insert(r.cells, 1, word(cmp.Or(clean(w.Node), "-")))
		}
		rows = append(rows, r)
	}
	return rows
}

func workerState(w admin.Worker) string {
	if w.Draining {
		return "draining"
	}
	if w.StuckSlots > 0 {
		return fmt.Sprintf("stuck(%d)", w.StuckSlots)
	}
	return "ready"
}

// peerAddress returns a worker's address. Peers on a Unix socket have none.
func peerAddress(address string) string {
	if address == "" || address == "@" {
		return "unix"
	}
	return clean(address)
}

// slotsOf draws how many slots are in use.
func slotsOf(w admin.Worker) cell {
	const width = 8
	used, all := w.Slots-w.FreeSlots, max(w.Slots, 1)
	full := used * width / all
	if used > 0 && full == 0 {
		full = 1
	}
	return cell{strings.Repeat("█", full) + strings.Repeat("░", width-full) + fmt.Sprintf(" %d/%d", used, w.Slots), float64(used)}
}

// order compares two rows by a column, and equal ones by name.
func order(c column, i int, reverse bool) func(a, b row) int {
	return func(a, b row) int {
		var by int
		if c.numeric {
			by = cmp.Compare(b.cells[i].value, a.cells[i].value)
		} else {
			by = cmp.Compare(a.cells[i].text, b.cells[i].text)
		}
		if reverse {
			by = -by
		}
		return cmp.Or(by, cmp.Compare(a.name, b.name), cmp.Compare(a.node, b.node))
	}
}

func texts(rows []row) (all [][]string) {
	for _, r := range rows {
		var line []string
		for _, c := range r.cells {
			line = append(line, c.text)
		}
		all = append(all, line)
	}
	return all
}

// headlines describe the balancer, and its tasks and workers.
func headlines(p *picture) [2]string {
	i := p.server
	state := "serving"
	if i.Draining {
		state = "DRAINING"
	}
	var slots, used int
	for _, w := range p.workers {
		slots, used = slots+w.Slots, used+w.Slots-w.FreeSlots
	}
	about := fmt.Sprintf("%s, %s, up %s, store %s", clean(i.Version), state, span(i.Uptime), clean(i.Store))
	if e := i.StoreError; e != "" {
		about += " FAILS: " + short(e, 80)
	}
	memory := fmt.Sprintf("%s of %s", size(i.Bytes), size(i.Limits.MaxBytes))
	if of := p.coverage; len(of.Nodes)+len(of.Outdated) > 1 { // the limit is that of one
		memory = size(i.Bytes) + " in the cluster"
	}
	return [2]string{about, fmt.Sprintf("%d queued, %d running, %d scheduled, %s; %s, %d/%d slots used",
		i.Queued, i.Running, i.Scheduled, memory, count(int(i.Workers), "worker", "workers"), used, slots)}
}

// size formats a number of bytes.
func size(n int64) string {
	for _, unit := range []string{"B", "KiB", "MiB"} {
		if n < 1024 {
			return fmt.Sprint(n, " ", unit)
		}
		n /= 1024
	}
	return fmt.Sprint(n, " GiB")
}
