package backlog

import (
	"flag"
	"fmt"
	"strconv"
	"testing"

	"reparto/client"
	"reparto/internal/test/testkit"
	"reparto/internal/test/testkit/servers"
)

var uniqueMiB = flag.Int("unique-mib", 256, "the memory of the balancer in BenchmarkUnique")

// BenchmarkUnique fills a balancer with -tasks plain or unique tasks.
func BenchmarkUnique(b *testing.B) {
	programs := &testkit.Binaries{Programs: []string{"balancer"}}
	defer programs.Remove()
	for _, kind := range []string{"file", "postgres"} {
		for _, unique := range []bool{false, true} {
			b.Run(fmt.Sprintf("%s/unique=%t", kind, unique), func(b *testing.B) {
				r := &run{b: b, programs: programs, store: "file:" + b.TempDir(), tasks: int64(*tasks)}
				r.unique, r.memory, r.shared = unique, *uniqueMiB<<20, kind == "postgres"
				if r.shared {
					r.store = servers.NewPostgres(b).Database(b)
				}
				for b.Loop() {
					r.start("a")
					r.fill()
					r.report("fill")
				}
				if unique {
					r.wantDuplicatesDropped()
				}
				b.ReportMetric(0, "ns/op")
			})
		}
	}
}

// wantDuplicatesDropped sends a duplicate of every hundredth task.
func (r *run) wantDuplicatesDropped() {
	var duplicates []client.DurableTask
	for i := 0; i < int(r.tasks); i += 100 {
		duplicates = append(duplicates, client.DurableTask{Function: "echo", Unique: strconv.Itoa(i)})
	}
	for _, answer := range r.client.EnqueueAll(r.b.Context(), duplicates) {
		if !answer.Existed {
			r.b.Fatalf("a duplicate gets %+v", answer)
		}
	}
}
