package file

import (
	"encoding/binary"
	"errors"
	"fmt"
	"hash/crc32"
	"math/rand/v2"
	"os"
	"path/filepath"
	"strings"
	"testing"
	"time"

	"github.com/cockroachdb/pebble/v2/vfs"
	"github.com/google/uuid"

	"reparto/internal/core/task"
	"reparto/internal/store/record"
	"reparto/internal/store/storetest"
)

// renewer gives tasks ascending IDs, and payloads that can't be compressed.
type renewer struct {
	noise []byte
	n     int
}

func newRenewer() *renewer {
	r := &renewer{noise: make([]byte, 4<<20)}
	_, _ = rand.NewChaCha8([32]byte{}).Read(r.noise) // never fails
	return r
}

func (r *renewer) renew(changes []task.Change, size int) {
	for _, c := range changes {
		r.n++
		c.Record.ID = uuid.Must(uuid.NewV7()).String()
		c.Record.Payload = r.noise[r.n*size%(len(r.noise)-size):][:size]
	}
}

// bareLog does the least that makes tasks durable: append, checksum, fdatasync.
type bareLog struct {
	f      vfs.File
	buffer []byte
}

func (l *bareLog) write(changes []task.Change) error {
	b := l.buffer[:0]
	for _, c := range changes {
		from := len(b)
		b = append(binary.BigEndian.AppendUint64(b, 0), c.Record.ID...)
		b = append(record.Append(b, c.Record, false), c.Record.Payload...)
		binary.BigEndian.PutUint32(b[from:], uint32(len(b)-from))
		binary.BigEndian.PutUint32(b[from+4:], crc32.Checksum(b[from+8:], castagnoli))
	}
	l.buffer = b
	_, err := l.f.Write(b)
	return errors.Join(err, l.f.SyncData())
}

// BenchmarkBesideLog writes the same groups of new tasks to a bare log and then to the
// store. "of-log" is the rate of the store as a part of the log's. They do not take turns,
// because the store would do its background work in the time of the log. One operation is
// a whole comparison; use -benchtime 1x.
func BenchmarkBesideLog(b *testing.B) {
	for _, size := range []int{9, 1 << 10, 64 << 10} {
		for _, group := range []int{1, 64, 256, 1000} {
			b.Run(fmt.Sprintf("payload=%d/group=%d", size, group), func(b *testing.B) {
				writes := b.N * min(1000, 400_000/group, 256<<20/size/group)
				tasks, changes := newRenewer(), tasksOf(0, group, 0)
				measure := func(write func() error) (microseconds float64) {
					var took time.Duration
					for range writes {
						tasks.renew(changes, size)
						began := time.Now()
						if err := write(); err != nil {
							b.Fatal(err)
						}
						took += time.Since(began)
					}
					return float64(took.Microseconds()) / float64(writes)
				}
				f, err := vfs.Default.Create(filepath.Join(b.TempDir(), "log"), vfs.WriteCategoryUnspecified)
				if err != nil {
					b.Fatal(err)
				}
				defer f.Close()
				log := bareLog{f: f}
				bare := measure(func() error { return log.write(changes) })
				s := open(b, b.TempDir(), nil)
				store := measure(func() error { storetest.Write(b, s, changes...); return nil })
				b.ReportMetric(0, "ns/op")
				b.ReportMetric(bare, "log-µs/write")
				b.ReportMetric(store, "store-µs/write")
				b.ReportMetric(bare/store, "of-log")
			})
		}
	}
}

// BenchmarkAmplification stores, runs and finishes tasks of 1 KiB, and deletes each after
// half of the run. "amplification" is the bytes that the process sends to the disk, divided
// by those of payloads, IDs and final records. One operation is one task; use -benchtime
// 1000000x, so that tasks stay long enough to be compacted.
func BenchmarkAmplification(b *testing.B) {
	const group, size = 250, 1 << 10
	tasks, before := newRenewer(), bytesWritten(b)
	s := open(b, b.TempDir(), nil)
	var kept []task.Change
	useful := 0
	for n := 0; n < b.N || len(kept) > 0; n += group {
		if n < b.N {
			changes := tasksOf(0, group, 0)
			tasks.renew(changes, size)
			runToSuccess(b, s, changes, storetest.Epoch.Add(time.Duration(n)))
			for _, c := range changes {
				useful += size + len(c.Record.ID) + len(record.Append(nil, c.Record, false))
				kept = append(kept, task.Change{Forget: c.Record.ID})
			}
		}
		if n >= b.N/2 {
			storetest.Write(b, s, kept[:group]...)
			kept = kept[group:]
		}
	}
	if err := errors.Join(s.current.Load().db.Flush(), s.Close()); err != nil {
		b.Fatal(err)
	}
	written := float64(bytesWritten(b) - before)
	b.ReportMetric(written/float64(b.N), "disk-B/task")
	b.ReportMetric(written/float64(useful), "amplification")
}

// runToSuccess writes new tasks, then their attempts, then their outcomes.
func runToSuccess(b *testing.B, s *Store, changes []task.Change, now time.Time) {
	storetest.Write(b, s, changes...)
	for i, c := range changes {
		c.Record.State = task.Running
		c.Record.Attempts = []task.Attempt{{Number: 1, Token: rand.Uint64(), WorkerID: "worker-1", Started: now}}
		changes[i] = task.Change{Record: c.Record, Was: task.Queued}
	}
	storetest.Write(b, s, changes...)
	for i := range changes {
		r := changes[i].Record
		r.State, r.Finished, r.ForgetAt, r.Attempts[0].Ended = task.Succeeded, now, now, now
		r.Outcome = task.Outcome{State: task.Succeeded, Attempt: 1, WorkerID: "worker-1"}
		changes[i].Was = task.Running
	}
	storetest.Write(b, s, changes...)
}

// bytesWritten returns the bytes that this process has sent to disks.
func bytesWritten(b *testing.B) (n int64) {
	counters, err := os.ReadFile("/proc/self/io")
	if err != nil {
		b.Skipf("this system does not count written bytes: %v", err)
	}
	_, rest, _ := strings.Cut(string(counters), "\nwrite_bytes:")
	if _, err := fmt.Sscan(rest, &n); err != nil {
		b.Fatal(err)
	}
	return n
}
