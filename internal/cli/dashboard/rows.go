package dashboard

import (
	"cmp"
	"fmt"
	"slices"
	"strconv"
	"strings"

	"reparto/client/admin"
	"reparto/internal/cli/display"
	"reparto/internal/text/timespan"
)

// Row is a function or a worker in a table.
type Row struct {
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

var FunctionColumns = []display.Column{
	{Head: "FUNCTION", Least: 16}, {Head: "STATE"}, {Head: "QUEUED", Numeric: true}, {Head: "RUNNING", Numeric: true},
	{Head: "SCHED", Numeric: true, Rank: 5}, {Head: "OLDEST", Numeric: true, Rank: 1}, {Head: "IN/s", Numeric: true, Rank: 4},
	{Head: "OUT/s", Numeric: true}, {Head: "FAILED", Numeric: true, Rank: 3}, {Head: "WORKERS", Numeric: true},
	{Head: "FREE", Numeric: true, Rank: 1}, {Head: "DISPATCH", Numeric: true, Rank: 6}, {Head: "RUN", Numeric: true, Rank: 2},
}

var WorkerColumns = []display.Column{
	{Head: "WORKER", Least: 15}, {Head: "ADDRESS", Least: 15, Rank: 1}, {Head: "STATE"}, {Head: "SLOTS", Numeric: true},
	{Head: "DONE/s", Numeric: true}, {Head: "DONE", Numeric: true, Rank: 2}, {Head: "FAILED", Numeric: true, Rank: 2},
	{Head: "HEARD", Numeric: true, Rank: 3},
}

func number(n int64) cell      { return cell{strconv.FormatInt(n, 10), float64(n)} }
func perSecond(v float64) cell { return cell{fmt.Sprintf("%.1f", v), v} }
func word(s string) cell       { return cell{text: s} }

// latency formats p50/p99; the column is sorted by p99.
func latency(l admin.Latency) cell {
	if l.Count == 0 {
		return cell{"-", 0}
	}
	return cell{timespan.Rounded(l.P50) + "/" + timespan.Rounded(l.P99), l.P99.Seconds()}
}

func FunctionRows(p *Picture) (rows []Row) {
	for _, f := range p.Functions {
		rows = append(rows, FunctionRow(f))
	}
	return rows
}

func FunctionRow(f admin.Function) Row {
	state := "open"
	if f.Paused {
		state = "paused"
	} else if f.Limited > 0 {
		state = "limited"
	}
	return Row{name: f.Name, paused: f.Paused, cells: []cell{
		word(display.Clean(f.Name)), word(state), number(f.Queued), number(f.Running), number(f.Scheduled), {display.Oldest(f.OldestAge), f.OldestAge.Seconds()},
		perSecond(f.SubmittedRate), perSecond(f.FinishedRate), number(f.Failed),
		number(int64(f.Workers)), number(int64(f.FreeSlots)), latency(f.DispatchLatency), latency(f.RunTime),
	}}
}

// WorkerRows computes rates from the previous state, if there is one.
func WorkerRows(p, before *Picture) (rows []Row) {
	done := map[string]int64{}
	if before != nil {
		for _, w := range before.Workers {
			done[w.SessionID] = w.Done
		}
	}
	for _, w := range p.Workers {
		rate := cell{"-", -1}
		if was, known := done[w.SessionID]; known {
			rate = perSecond(float64(w.Done-was) / max(p.At.Sub(before.At).Seconds(), 0.001))
		}
		r := Row{name: w.ID, node: w.Node, cells: []cell{
			word(display.Clean(w.ID)), word(PeerAddress(w.Address)), word(WorkerState(w)), slotsOf(w), rate, number(w.Done),
			number(w.Failed), {timespan.Rounded(w.LastHeard), w.LastHeard.Seconds()},
		}}
		if p.Cluster {
			r.cells = slices.Insert(r.cells, 1, word(cmp.Or(display.Clean(w.Node), "-")))
		}
		rows = append(rows, r)
	}
	return rows
}

func WorkerState(w admin.Worker) string {
	if w.Draining {
		return "draining"
	}
	if w.Paused {
		return "paused"
	}
	if len(w.Failing) > 0 {
		return "failing"
	}
	if w.StuckSlots > 0 {
		return fmt.Sprintf("stuck(%d)", w.StuckSlots)
	}
	return "ready"
}

// PeerAddress returns a worker's address. Peers on a Unix socket have none.
func PeerAddress(address string) string {
	if address == "" || address == "@" {
		return "unix"
	}
	return display.Clean(address)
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
func order(c display.Column, i int, reverse bool) func(a, b Row) int {
	return func(a, b Row) int {
		var by int
		if c.Numeric {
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

func Texts(rows []Row) (all [][]string) {
	for _, r := range rows {
		var line []string
		for _, c := range r.cells {
			line = append(line, c.text)
		}
		all = append(all, line)
	}
	return all
}

// Headlines describe the balancer, and its tasks and workers.
func Headlines(p *Picture) [2]string {
	i := p.Server
	state := "serving"
	if i.Draining {
		state = "DRAINING"
	}
	var slots, used int
	for _, w := range p.Workers {
		slots, used = slots+w.Slots, used+w.Slots-w.FreeSlots
	}
	about := fmt.Sprintf("%s, %s, up %s, store %s", display.Clean(i.Version), state, timespan.Rounded(i.Uptime), display.Clean(i.Store))
	if e := i.StoreError; e != "" {
		about += " FAILS: " + display.Short(e, 80)
	}
	memory := fmt.Sprintf("%s of %s", display.Size(i.Bytes), display.Size(i.Limits.MaxBytes))
	if of := p.Coverage; len(of.Nodes)+len(of.Outdated) > 1 { // the limit is that of one
		memory = display.Size(i.Bytes) + " in the cluster"
	}
	return [2]string{about, fmt.Sprintf("%d queued, %d running, %d scheduled, %s; %s, %d/%d slots used",
		i.Queued, i.Running, i.Scheduled, memory, display.Count(int(i.Workers), "worker", "workers"), used, slots)}
}

// WithBalancer adds the column that --cluster needs to a table of workers.
func WithBalancer(columns []display.Column) []display.Column {
	return slices.Insert(slices.Clone(columns), 1, display.Column{Head: "BALANCER", Least: 8})
}
