package console

import (
	"fmt"
	"net/http"
	"syscall"
	"testing"
	"time"

	pb "reparto/gen/reparto/v1"
	"reparto/internal/core/task"
	"reparto/internal/store/file"
	"reparto/internal/store/storetest"
)

// processorTime returns the time that this process has used: for the balancer, for TLS, and
// for the browsers too.
func processorTime(b *testing.B) time.Duration {
	var u syscall.Rusage
	if err := syscall.Getrusage(syscall.RUSAGE_SELF, &u); err != nil {
		b.Fatal(err)
	}
	return time.Duration(u.Utime.Nano() + u.Stime.Nano())
}

// BenchmarkPages_100000Tasks loads pages of a balancer that has 100,000 tasks on disk. Half of
// them have failed. Another 10,000 wait in one run.
func BenchmarkPages_100000Tasks(b *testing.B) {
	store, err := file.Open(b.Context(), b.TempDir(), file.Options{})
	if err != nil {
		b.Fatal(err)
	}
	b.Cleanup(func() { store.Close() })
	for batch := range 100 {
		changes := make([]task.Change, 1000)
		for i := range changes {
			n := batch*len(changes) + i
			r := full(fmt.Sprint("t", n), []task.State{task.Succeeded, task.Failed}[i%2])
			r.Seq = uint64(n + 1)
			changes[i] = storetest.New(r)
		}
		storetest.Write(b, store, changes...)
	}
	s := open(b, store, nil)
	join := &pb.EnqueueTask{TaskId: "join", Function: "merge", After: &pb.After{}}
	for range 10 {
		parts := make([]*pb.EnqueueTask, 1000)
		for i := range parts {
			parts[i] = &pb.EnqueueTask{TaskId: fmt.Sprint("part", len(join.After.TaskIds)), Function: "scan"}
			join.After.TaskIds = append(join.After.TaskIds, parts[i].TaskId)
		}
		s.enqueue("", parts...)
	}
	s.enqueue("", join)
	for _, page := range []named{
		{"overview", ""}, {"tasks", "tasks"}, {"task", "tasks/t7"}, {"run", "tasks/join"}, {"by-id", "tasks?id=t7777"}, {"no-match", "tasks?reason=OTHER"},
		{"failures", "failures"}, {"failures-no-match", "failures?reason=OTHER"}, {"dry-run", "bulk?do=retry&state=FAILED"},
	} {
		b.Run(page.Name, func(b *testing.B) {
			before := processorTime(b)
			for b.Loop() {
				if code, _, text := s.get(page.Value); code != http.StatusOK {
					b.Fatalf("status %d: %s", code, text)
				}
			}
			b.ReportMetric((processorTime(b)-before).Seconds()*1000/float64(b.N), "cpu-ms/page")
		})
	}
}
