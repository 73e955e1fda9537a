package balance

import "time"

// Options configure a State. The zero value of each field means its default.
type Options struct {
	// MaxQueuedTasks is how many tasks may wait in total. Default 1,000,000.
	MaxQueuedTasks int
	// MaxFunctionQueuedTasks is how many may wait for one function. Default
	// 100,000.
	MaxFunctionQueuedTasks int
	// MaxFunctionQueuedBytes is how many bytes may wait for one function,
	// counted by task.Bytes. Default 256 MiB.
	MaxFunctionQueuedBytes int
	// MaxKeys is how many keys of one function may be in use. Default 100,000.
	MaxKeys int
	// MaxBytes is how many bytes all tasks that wait or run may have in total. Default 1
	// GiB.
	MaxBytes int
	// MaxLost is after how many lost workers a submitted task has FAILED, because it is
	// assumed to be the cause; MaxLostDurable is the same for a durable task. A loss
	// counts only if the worker could have started the task: see Leaving. Defaults 3 and
	// 10.
	MaxLost, MaxLostDurable int
	// ReconnectWindow is how long a task waits for its worker to reconnect after the
	// stream broke, before it counts as lost. 0: not at all.
	ReconnectWindow time.Duration
	// Backoff is the wait before the second attempt of a task that failed and asked for
	// a retry. It doubles with each further attempt, up to MaxBackoff. Defaults 100 ms and
	// 10 s. For a task that was returned or lost, the defaults are the upper limits.
	Backoff, MaxBackoff time.Duration
	// KeepFor is how long the outcome of a task with a client-chosen ID is kept for a
	// client that repeats the task. Default 1 minute.
	KeepFor time.Duration
	// MaxKeptBytes limits the size of these outcomes; the oldest are dropped first.
	// Default 64 MiB.
	MaxKeptBytes int
	// MaxDurableTasks is how many durable tasks may wait or run. They don't count
	// against the limits above, since their payloads need not be in memory. Default
	// 2,000,000.
	MaxDurableTasks int
	// MaxResident is how many bytes of payloads of durable tasks are held in memory.
	// Payloads beyond that are read from the store when their tasks are assigned.
	// Default 32 MiB.
	MaxResident int
	// MaxMeasured is how many functions have a Measure of their own; the others share
	// one. Default 100.
	MaxMeasured int
	// Aging is the waiting time that makes up for one step of priority. Default 1
	// minute.
	Aging time.Duration
	// FitWait is how long a task that is too large for every worker of its function
	// waits for one that accepts it, before it has FAILED. The time starts when the last
	// worker that accepted it leaves or, because workers reconnect one by one after a
	// restart, when the function's first worker joins. Default 5 s; negative: no time.
	FitWait time.Duration
	// TokenKey makes the tokens of assignments unpredictable: fill it from a random
	// source.
	TokenKey [16]byte
	// SubmitShare is the percentage of assignments that go to submitted tasks while both
	// these and durable ones wait. Default 50; negative: no share, the lowest rank goes
	// first.
	SubmitShare int
	// HandoverAfter is how long a task waits for a worker of this balancer before it may
	// go to a remote session. A task that no worker here can take need not wait. Default
	// 5 ms; negative: no time.
	HandoverAfter time.Duration
}

func (o Options) withDefaults() Options {
	def := func(v *int, d int) {
		if *v == 0 {
			*v = d
		}
	}
	span := func(v *time.Duration, d time.Duration) {
		if *v == 0 {
			*v = d
		}
	}
	def(&o.MaxQueuedTasks, 1_000_000)
	def(&o.MaxFunctionQueuedTasks, 100_000)
	def(&o.MaxFunctionQueuedBytes, 256<<20)
	def(&o.MaxBytes, 1<<30)
	def(&o.MaxKeys, 100_000)
	def(&o.MaxLost, 3)
	def(&o.MaxLostDurable, 10)
	def(&o.MaxKeptBytes, 64<<20)
	span(&o.Backoff, 100*time.Millisecond)
	span(&o.MaxBackoff, 10*time.Second)
	span(&o.KeepFor, time.Minute)
	span(&o.Aging, time.Minute)
	span(&o.FitWait, 5*time.Second)
	span(&o.HandoverAfter, 5*time.Millisecond)
	def(&o.MaxDurableTasks, 2_000_000)
	def(&o.MaxResident, 32<<20)
	def(&o.MaxMeasured, 100)
	def(&o.SubmitShare, 50)
	return o
}
