package file

import (
	"fmt"
	"math/rand/v2"
	"runtime"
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

// BenchmarkWrite stores new tasks on the disk of the temporary directory. One operation
// is one task.
func BenchmarkWrite(b *testing.B) {
	for _, batch := range []int{1, 64, 500} {
		for _, size := range []int{9, 1024} {
			b.Run(fmt.Sprintf("batch=%d/payload=%d", batch, size), func(b *testing.B) {
				s := open(b, b.TempDir(), nil)
				changes := tasksOf(0, batch, size)
				b.ReportAllocs()
				b.ResetTimer()
				for n := 0; n < b.N; n += batch {
					for i := range changes {
						changes[i].Record.ID = fmt.Sprintf("0197a2c4-5e10-7000-8000-%012d", n+i)
					}
					storetest.Write(b, s, changes...)
				}
				b.StopTimer()
			})
		}
	}
}

// BenchmarkLife stores, runs, finishes and deletes tasks, 500 in each write. One
// operation is one task.
func BenchmarkLife(b *testing.B) {
	const batch = 500
	s := open(b, b.TempDir(), nil)
	b.ReportAllocs()
	for n := 0; n < b.N; n += batch {
		changes := tasksOf(n, batch, 9)
		storetest.Write(b, s, changes...)
		for _, step := range [][2]task.State{{task.Queued, task.Running}, {task.Running, task.Succeeded}} {
			for i := range changes {
				r := storetest.Small(changes[i].Record.ID, step[1])
				r.Payload = nil
				changes[i] = task.Change{Record: r, Was: step[0]}
			}
			storetest.Write(b, s, changes...)
		}
		for i := range changes {
			changes[i] = task.Change{Forget: changes[i].Record.ID}
		}
		storetest.Write(b, s, changes...)
	}
	b.StopTimer()
}

// BenchmarkLoad reads unfinished tasks of 1 KiB each after a start. One operation is
// one task; use -benchtime 1000000x for a million.
func BenchmarkLoad(b *testing.B) {
	dir := b.TempDir()
	s := open(b, dir, nil)
	for n := 0; n < b.N; n += 500 {
		storetest.Write(b, s, tasksOf(n, 500, 1024)...)
	}
	if err := s.Close(); err != nil {
		b.Fatal(err)
	}
	s = open(b, dir, nil)
	kept := make([][]task.Record, 0, b.N/5000+1)
	b.ReportAllocs()
	b.ResetTimer()
	loaded := 0
	for p := (task.Page{Limit: 5000}); ; {
		page, next, err := s.Load(b.Context(), p)
		if err != nil {
			b.Fatal(err)
		}
		kept, loaded = append(kept, page), loaded+len(page)
		if p.After = next; next == "" {
			break
		}
	}
	b.StopTimer()
	runtime.KeepAlive(kept)
	if loaded < b.N {
		b.Fatalf("loaded %d of %d", loaded, b.N)
	}
}

// BenchmarkGet reads a queued task, and one that does not exist.
func BenchmarkGet(b *testing.B) {
	s := open(b, b.TempDir(), nil)
	for n := 0; n < 100_000; n += 500 {
		storetest.Write(b, s, tasksOf(n, 500, 100)...)
	}
	for _, id := range []string{"0197a2c4-5e10-7000-8000-000000050000", "0197a2c4-5e10-7000-8000-not-there"} {
		b.Run(id[24:], func(b *testing.B) {
			b.ReportAllocs()
			for b.Loop() {
				if _, err := s.Get(b.Context(), id); err != nil {
					b.Fatal(err)
				}
			}
		})
	}
}

// BenchmarkDiskUse measures the disk space of a finished task with a result of 100
// bytes, for several sizes of a payload that can't be compressed. "disk-B/task" is the
// space until the task is deleted, "log-B/task" the total written to the log for it.
// docs/operate/durability.md lists the numbers.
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
