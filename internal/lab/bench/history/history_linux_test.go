package history

import (
	"flag"
	"fmt"
	"log/slog"
	"net/http"
	"net/http/httptest"
	"strings"
	"testing"
	"time"

	"google.golang.org/grpc"
	"google.golang.org/protobuf/proto"
	"google.golang.org/protobuf/types/known/timestamppb"

	pb "reparto/gen/reparto/v1"
	"reparto/internal/api"
	"reparto/internal/border/console"
	"reparto/internal/border/httpport"
	"reparto/internal/core/task"
	"reparto/internal/engine/dispatch"
	"reparto/internal/store/storetest"
)

var size = flag.Int("n", 20_000, "outcomes in the smaller history; the larger one has ten times as many")

// rare is the number of failed tasks, and of those with a rare function and key. They are the oldest.
const rare = 100

// BenchmarkList gives the cost of finding up to 100 tasks in a history of n, and of 10 n.
func BenchmarkList(b *testing.B) {
	for name, open := range map[string]func(*testing.B) *store{"file": openFile, "postgres": func(b *testing.B) *store { return openPostgres(b, logStatements) }} {
		b.Run(name, func(b *testing.B) {
			s, stored := open(b), 0
			d, err := dispatch.Open(dispatch.Options{Store: s.Store})
			check(b, err)
			defer d.Close()
			for _, n := range []int{*size, 10 * *size} {
				for ; stored < n; stored += batch {
					s.live(b, time.Now().Add(-time.Hour), func(i int, r *task.Record) {
						if stored+i < rare {
							r.State, r.Function, r.Key, r.Outcome.Failure = task.Failed, "rare", "rare", &task.Failure{Reason: "BROKEN"}
						}
					})
				}
				s.measureListings(b, api.New(d, api.Options{}), n)
			}
		})
	}
}

func (s *store) measureListings(b *testing.B, services *api.Services, n int) {
	const enqueued, finished = pb.TaskOrder_TASK_ORDER_ENQUEUED, pb.TaskOrder_TASK_ORDER_FINISHED
	for _, c := range []struct {
		name   string
		filter *pb.TaskFilter
		order  pb.TaskOrder
		want   int
	}{
		{"failed", &pb.TaskFilter{State: pb.TaskState_TASK_STATE_FAILED}, 0, rare},
		{"newer-than", &pb.TaskFilter{EnqueuedFrom: timestamppb.Now()}, 0, 0},
		{"by-enqueue", nil, enqueued, rare},
		{"by-finish", nil, finished, rare},
		{"rare-key", &pb.TaskFilter{Key: "rare"}, enqueued, rare},
		{"rare-function", &pb.TaskFilter{Function: "rare"}, 0, rare},
		{"usual-function", &pb.TaskFilter{Function: "images.resize"}, 0, rare},
	} {
		s.measure(b, fmt.Sprint(c.name, "/", n), func(b *testing.B) {
			found := 0
			for req := (&pb.ListTasksRequest{Filter: proto.CloneOf(c.filter), Order: c.order}); ; {
				resp, err := services.ListTasks(b.Context(), req)
				check(b, err)
				if found, req.PageToken = found+len(resp.Tasks), resp.NextPageToken; found >= rare || req.PageToken == "" {
					break
				}
			}
			if found != c.want {
				b.Fatalf("%d tasks, want %d", found, c.want)
			}
		})
	}
	front := httpport.NewFront(services, slog.New(slog.DiscardHandler))
	pages := console.New(console.Options{Connect: func(r *http.Request, _ string) grpc.ClientConnInterface {
		return front.As(httpport.Caller{Remote: r.RemoteAddr})
	}})
	defer pages.Close()
	s.measure(b, fmt.Sprint("console-failures/", n), func(b *testing.B) {
		shown := httptest.NewRecorder()
		if pages.ServeHTTP(shown, httptest.NewRequest(http.MethodGet, "/console/failures", nil)); !strings.Contains(shown.Body.String(), fmt.Sprintf(">%d</a>", rare)) {
			b.Fatalf("the page does not count %d failures: %s", rare, shown.Body)
		}
	})
}

func (s *store) measure(b *testing.B, name string, once func(*testing.B)) {
	b.Run(name, func(b *testing.B) {
		once(b) // which prepares the statements
		b.ReportAllocs()
		statements, cpu := s.statements(b), s.cpu(b)
		for b.Loop() {
			once(b)
		}
		b.ReportMetric(float64((s.cpu(b)-cpu).Microseconds())/float64(b.N), "cpu-µs/op")
		b.ReportMetric(float64(s.statements(b)-statements)/float64(b.N), "statements/op")
	})
}

// kinds are tasks with more and more entries in the indexes.
var kinds = []struct {
	name string
	edit func(int, *task.Record)
}{
	{"plain", func(int, *task.Record) {}},
	{"with-key", func(i int, r *task.Record) { r.Key = fmt.Sprint("tenant-", i) }},
	{"failed", func(_ int, r *task.Record) { r.State = task.Failed }},
}

// contender is a store that takes turns with others, so that all meet the same disturbances.
type contender struct {
	name string
	*store
	edit func(int, *task.Record)
	used time.Duration
}

func (c *contender) add(b *testing.B, f func()) {
	before := c.cpu(b)
	f()
	c.used += c.cpu(b) - before
}

// BenchmarkIndexes gives the processor time of a task's three writes in PostgreSQL, and the size of its outcome: for each kind of
// task, and for plain ones without each of their indexes.
func BenchmarkIndexes(b *testing.B) {
	var all []*contender
	for _, k := range kinds {
		all = append(all, &contender{name: k.name, store: openPostgres(b), edit: k.edit})
	}
	for name, indexes := range map[string]string{
		"unfinished": "task_by_enqueued", "enqueued": "outcome_by_enqueued", "finished": "outcome_by_finished", "function": "outcome_by_function",
		"any": "task_by_enqueued, outcome_by_enqueued, outcome_by_finished, outcome_by_function, outcome_by_key, outcome_by_state, outcome_by_state_enqueued, outcome_by_state_finished",
	} {
		all = append(all, &contender{name: "without-" + name, store: openPostgres(b, "SET search_path = reparto", "DROP INDEX "+indexes), edit: kinds[0].edit})
	}
	for b.Loop() {
		for _, c := range all {
			c.add(b, func() { c.live(b, time.Now(), c.edit) })
		}
	}
	for _, c := range all {
		b.ReportMetric(c.used.Seconds()*1e6/float64(b.N*batch), c.name+"-cpu-µs/task")
		var size float64
		check(b, c.conn.QueryRow(b.Context(), "SELECT sum(pg_total_relation_size(relid))::float8 FROM pg_partition_tree('reparto.outcome')").Scan(&size))
		b.ReportMetric(size/float64(b.N*batch), c.name+"-disk-B/task")
	}
}

// BenchmarkFileLife gives the processor time of a task's three writes in the file store, and of its deletion.
func BenchmarkFileLife(b *testing.B) {
	for _, k := range kinds {
		b.Run(k.name, func(b *testing.B) {
			s := openFile(b)
			writes, deletions := &contender{store: s}, &contender{store: s}
			var stored [][]task.Change
			for b.Loop() {
				writes.add(b, func() {
					for range 10 {
						stored = append(stored, s.live(b, time.Now(), k.edit))
					}
				})
			}
			for _, changes := range stored {
				for i, c := range changes {
					changes[i] = task.Change{Forget: c.Record.ID}
				}
				deletions.add(b, func() { storetest.Write(b, s, changes...) })
			}
			b.ReportMetric(writes.used.Seconds()*1e6/float64(len(stored)*batch), "write-cpu-µs/task")
			b.ReportMetric(deletions.used.Seconds()*1e6/float64(len(stored)*batch), "delete-cpu-µs/task")
		})
	}
}
