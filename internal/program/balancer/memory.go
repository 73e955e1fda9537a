package balancer

import (
	"cmp"
	"math"
	"runtime"

	"github.com/dustin/go-humanize"
	"github.com/spf13/pflag"

	"reparto/internal/cli"
	"reparto/internal/engine/account"
	"reparto/internal/host/flagunit"
	"reparto/internal/host/heap"
)

// addMemoryFlags defines --memory, from which limits in bytes are derived, and the limits
// that only concern memory.
func (o *settings) addMemoryFlags(f *pflag.FlagSet) {
	flagunit.Size(f, &o.memory, "memory", 0, "bytes of memory that the balancer may use, from which limits in bytes are derived (see docs/operate/sizing.md); 0: the limit of its control group, or the machine's memory")
	flagunit.Size(f, &o.RPC.IntakeLimit, "intake-limit", 0, "bytes in the heap above which messages larger than --stream-window wait to be received; 0: half of --memory")
	flagunit.Size(f, &o.RPC.Window, "stream-window", 0, "bytes of a call or stream that are received before they are read; 0: by --memory, 64 KiB to 1 MiB")
	flagunit.Size(f, &o.API.MaxEnqueueBytes, "max-enqueue-bytes", 0, "bytes of tasks in Enqueue calls that wait for the disk; 0: by --memory, up to 256 MiB")
	f.IntVar(&o.Dispatch.Balance.MaxWarmTasks, "max-warm-tasks", 0, "durable tasks in memory; the rest of a backlog is only in the store; 0: by --memory, up to 2,000,000")
	flagunit.Size(f, &o.Disk.Memory, "store-memory", 0, "bytes that the store on disk may have in memory; 0: by --memory, up to 128 MiB")
}

// available returns how many bytes of memory the balancer may use, and the source of that
// number.
func (o *settings) available() (bytes int, source string) {
	if o.memory > 0 {
		return o.memory, "flag"
	}
	return heap.Available()
}

const (
	minStreamWindow, maxStreamWindow = 64 << 10, 1 << 30 // the range that gRPC accepts
	minIntakeLimit                   = 32 << 20          // an idle balancer uses about 10 MiB of heap
)

// size derives the limits in bytes that were not set, and checks the others.
func (o *settings) size() error {
	bytes, _ := o.available()
	l := heap.Derive(bytes)
	o.Size(l)
	o.RPC.IntakeLimit = cmp.Or(o.RPC.IntakeLimit, l.Intake)
	o.Dispatch.Balance.MaxMemory = o.accountLimit(l)
	if w := o.RPC.Window; w < minStreamWindow || w > maxStreamWindow {
		return cli.Usagef("--stream-window is %d; give %d to %d, or 0", w, minStreamWindow, maxStreamWindow)
	}
	if o.RPC.IntakeLimit < minIntakeLimit {
		return cli.Usagef("--intake-limit is %d; give at least %d, or 0", o.RPC.IntakeLimit, minIntakeLimit)
	}
	return nil
}

// accountLimit returns the limit of the memory account. It grows with each limit that was set above the
// derived one, which could otherwise not be reached.
func (o *settings) accountLimit(l heap.Limits) int {
	const warmTask = 1536 // bytes, with a key of its own
	b := &o.Dispatch.Balance
	above := func(set, derived int) float64 { return float64(max(set-derived, 0)) }
	sum := float64(l.Account) + above(b.MaxBytes, l.Tasks) + above(b.MaxResident, l.Resident) + above(b.MaxKeptBytes, l.Kept) +
		above(o.Dispatch.Output.MaxMemory, l.Output) + warmTask*above(b.MaxWarmTasks, l.DurableTasks)
	return int(min(sum, math.MaxInt/2))
}

// watchHeap makes the account full at the latest when the live heap reaches the collector's limit.
func (o *settings) watchHeap(l heap.Limits, collectorLimit int) {
	const least = 32 << 20 // for the idle program and one large message
	beside := max(collectorLimit, l.Heap, o.RPC.IntakeLimit) - l.Account + max(o.Disk.Memory-l.Store, 0)
	o.Heap = &account.Heap{Live: heap.Live, Collect: runtime.GC, Allowance: max(beside, least+o.Disk.Memory)}
}

// limitMemory sets the garbage collector's limit.
func (o *settings) limitMemory() {
	bytes, _ := o.available()
	l := heap.Derive(bytes)
	o.collectorLimit = heap.LimitHeap(l.Heap)
	o.watchHeap(l, o.collectorLimit)
}

// logMemory logs all limits that depend on the memory. Sizes are numbers of bytes, unless withUnits is set.
func (o *settings) logMemory(withUnits bool) {
	size := func(bytes int) any {
		if withUnits {
			return humanize.IBytes(uint64(bytes))
		}
		return bytes
	}
	bytes, source := o.available()
	b := &o.Dispatch.Balance
	durable := b.MaxDurableTasks
	if b.BoundedByDisk {
		durable = 0
	}
	o.Log.Info("limits derived from the memory", "memory", size(bytes), "source", source,
		"gomemlimit", size(o.collectorLimit), "account", size(b.MaxMemory),
		"intake-limit", size(o.RPC.IntakeLimit), "stream-window", size(o.RPC.Window),
		"max-bytes", size(b.MaxBytes), "max-function-queued-bytes", size(b.MaxFunctionQueuedBytes),
		"max-enqueue-bytes", size(o.API.MaxEnqueueBytes),
		"max-resident", size(b.MaxResident), "max-kept-bytes", size(b.MaxKeptBytes),
		"max-durable-tasks", durable, "max-warm-tasks", b.MaxWarmTasks, "max-streams", o.RPC.MaxStreams,
		"max-outbox", size(o.RPC.MaxOutbox), "max-output-bytes", size(o.Dispatch.Output.MaxMemory),
		"store-memory", size(o.Disk.Memory), "store-reads", o.Dispatch.MaxReads)
}
