package heap

import "math"

// Limits holds the balancer's byte limits, and limits on the number of things that use
// memory. Each is a fraction of the memory, with an upper bound that large machines
// reach.
type Limits struct {
	// Heap is the garbage collector's memory limit; see LimitHeap.
	Heap int
	// Intake is the heap size above which large messages wait before they are received.
	Intake int
	// Account limits all that tasks, calls and connections hold together.
	Account int
	// Window is how much of a message is received before the server decides about it.
	Window int
	// Tasks limits all queued and running tasks, and FunctionTasks the queued tasks of
	// one function.
	Tasks, FunctionTasks int
	// Enqueues limits the tasks of Enqueue calls that wait for the disk.
	Enqueues int
	// Resident limits the payloads of durable tasks that are held in memory.
	Resident int
	// Kept limits the outcomes that are kept for repeated calls of Submit.
	Kept int
	// Outbox limits the outcomes that wait for one slow client.
	Outbox int
	// Output limits the output of tasks that waits for the store and for readers.
	Output int
	// Store is the memory for the tables and the cache of the store of durable tasks.
	Store int
	// DurableTasks is the maximum number of unfinished durable tasks, and of those in memory.
	// Without its payload, each takes about 650 bytes there.
	DurableTasks int
	// Streams is the maximum number of open calls per connection. Each waiting call takes
	// about 10 KiB.
	Streams int
	// Reads is the maximum number of payloads that are read from the store at a time.
	Reads int
}

const (
	mib = 1 << 20
	gib = 1 << 30
)

// least is the memory size for which the smallest limits are chosen.
const least = 64 * mib

// Derive returns the limits for a process with that many bytes of memory. Sizes below 64
// MiB count as 64 MiB; 0 means unknown and gives the largest limits.
func Derive(memory int) Limits {
	if memory == 0 {
		memory = math.MaxInt
	}
	memory = max(memory, least)
	part := func(divisor, least, most int) int { return max(least, min(memory/divisor, most)) }
	l := Limits{
		Intake:        memory / 2,
		Account:       min(memory/5*2, memory/2-16*mib),
		Window:        part(4096, 64<<10, mib),
		Tasks:         part(5, 8*mib, gib),
		FunctionTasks: part(8, 8*mib, 256*mib),
		Enqueues:      part(16, 4*mib, 256*mib),
		Resident:      part(16, mib, 32*mib),
		Kept:          part(32, mib, 64*mib),
		Outbox:        part(16, 4*mib, 256*mib),
		Output:        part(32, 2*mib, 128*mib),
		Store:         part(16, 8*mib, 128*mib),
		DurableTasks:  part(3072, 10_000, 2_000_000),
		Streams:       part(64<<10, 256, 16384),
		Reads:         part(64*mib, 1, 32),
	}
	// The rest is for memory outside the heap: the store's tables, socket buffers and the
	// program itself.
	l.Heap = memory - memory/4 - l.Store
	return l
}
