package file

import (
	"fmt"
	"math/rand/v2"
	"testing"
	"time"

	"github.com/cockroachdb/pebble/v2/vfs"

	"reparto/internal/core/task"
	"reparto/internal/store/storetest"
)

// tasksOf returns the changes for n new tasks with payloads of size bytes. Their ids
// are ascending, like the balancer's.
func tasksOf(first, n, size int) []task.Change {
	changes := make([]task.Change, n)
	for i := range changes {
		r := storetest.Small(fmt.Sprintf("0197a2c4-5e10-7000-8000-%012d", first+i), task.Queued)
		r.Payload = make([]byte, size)
		r.Durable = &task.Durable{TTL: 1, Retention: 1}
		changes[i] = storetest.New(r)
	}
	return changes
}

// BenchmarkDiskUse measures the disk space of a finished task with a result of 100
// bytes, for several sizes of a payload that can't be compressed. "disk-B/task" is the
// space until the task is deleted, "log-B/task" the total written to the log for it.
// docs/benchmarks.md lists the numbers.
func BenchmarkDiskUse(b *testing.B) {
	const batch = 200
	for _, size := range []int{0, 100, 1000, 10000} {
		b.Run(fmt.Sprint("payload=", size), func(b *testing.B) {
			chance := rand.New(rand.NewPCG(1, 2))
			noise := func(n int) []byte {
				p := make([]byte, n)
				for i := range p {
					p[i] = byte(chance.Uint32())
				}
				return p
			}
			s := open(b, "data", vfs.NewMem())
			s.collector.last = time.Now().Add(time.Hour)
			for n := 0; n < b.N; n += batch {
				changes := tasksOf(n, batch, 0)
				for i := range changes {
					changes[i].Record.Payload = noise(size)
				}
				storetest.Write(b, s, changes...)
				for i := range changes {
					r := changes[i].Record.Clone()
					r.Payload, r.State = nil, task.Running
					r.Attempts = []task.Attempt{{Number: 1, Token: chance.Uint64(), WorkerID: "worker-1", Started: storetest.Epoch}}
					changes[i] = task.Change{Record: r, Was: task.Queued}
				}
				storetest.Write(b, s, changes...)
				for i := range changes {
					r := changes[i].Record.Clone()
					r.State, r.Finished, r.ForgetAt = task.Succeeded, storetest.Epoch, storetest.Epoch
					r.Attempts[0].Ended = storetest.Epoch
					r.Outcome = task.Outcome{State: task.Succeeded, Result: noise(100), Attempt: 1, WorkerID: "worker-1"}
					changes[i] = task.Change{Record: r, Was: task.Running}
				}
				storetest.Write(b, s, changes...)
			}
			db := s.current.Load().db
			var log, kept int64
			for _, u := range s.current.Load().segments.all {
				if log += u.size; u.live > 0 {
					kept += u.size
				}
			}
			if err := db.Compact(b.Context(), []byte("A"), []byte("z"), false); err != nil {
				b.Fatal(err)
			}
			tables, err := db.EstimateDiskUsage([]byte("A"), []byte("z"))
			if err != nil {
				b.Fatal(err)
			}
			b.ReportMetric(float64(int64(tables)+kept)/float64(b.N), "disk-B/task")
			b.ReportMetric(float64(log)/float64(b.N), "log-B/task")
		})
	}
}

// BenchmarkGet reads random tasks of a store whose tables are larger than the block cache, and of one that fits.
func BenchmarkGet(b *testing.B) {
	const batch = 1000
	for _, tasks := range []int{10_000, 500_000} {
		b.Run(fmt.Sprint("tasks=", tasks), func(b *testing.B) {
			s := open(b, "data", vfs.NewMem())
			var ids []string
			for n := 0; n < tasks; n += batch {
				changes := tasksOf(n, batch, 100)
				storetest.Write(b, s, changes...)
				for _, c := range changes {
					ids = append(ids, c.Record.ID)
				}
			}
			if err := s.current.Load().db.Compact(b.Context(), []byte("A"), []byte("z"), false); err != nil {
				b.Fatal(err)
			}
			chance := rand.New(rand.NewPCG(1, 2))
			for b.Loop() {
				if _, err := s.Get(b.Context(), ids[chance.IntN(tasks)]); err != nil {
					b.Fatal(err)
				}
			}
		})
	}
}
