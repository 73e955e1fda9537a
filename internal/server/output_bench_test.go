package server

import (
	"context"
	"encoding/binary"
	"flag"
	"fmt"
	"slices"
	"sync"
	"sync/atomic"
	"testing"
	"time"

	"reparto/client"
	pb "reparto/gen/reparto/v1"
	"reparto/internal/test/testkit"
	"reparto/worker"
)

var (
	outputTasks = flag.Int("output-tasks", 1000, "how many tasks BenchmarkOutput follows")
	outputRound = flag.Duration("output-round", 3*time.Second, "how long it measures with output in each round, and how long without")
)

// outputPause is the time between two items of a task: 50 a second.
const outputPause = 20 * time.Millisecond

// BenchmarkOutput follows many tasks that each emit 50 items a second. It reports the time from Emit
// to the reader, and the rate of other durable tasks in proportion to that without output. Worker,
// balancers and clients share the process.
func BenchmarkOutput(b *testing.B) {
	b.Run("file", func(b *testing.B) {
		s := namedBalancer(b, "a", Options{Store: "file:" + b.TempDir()})
		measureOutput(b, s, s)
	})
	b.Run("postgres", func(b *testing.B) {
		s := sharing(b, 1, Options{})[0]
		measureOutput(b, s, s)
	})
	b.Run("elsewhere", func(b *testing.B) {
		all := sharing(b, 2, Options{})
		measureOutput(b, all[0], all[1])
	})
}

// outputLoad is tasks whose items have the time of their Emit, and their readers.
type outputLoad struct {
	began          time.Time
	until          atomic.Int64 // the tasks emit until this long after began
	sent, received atomic.Int64

	mu        sync.Mutex
	latencies []time.Duration
}

func measureOutput(b *testing.B, holder, door *linked) {
	b.Helper()
	l := &outputLoad{began: time.Now()}
	l.start(b, holder, door)
	holder.work(worker.Handlers{"other": quick}, 64)
	others := closedLoop(64, func() error {
		_, err := holder.Run(b.Context(), client.DurableTask{Function: "other"})
		if err != nil {
			b.Error(err)
		}
		return err
	})
	l.round(b, func() { time.Sleep(*outputRound) }) // the first item of a task also writes its record
	var alone, shares []float64
	var streamed []time.Duration
	var items int
	for b.Loop() {
		without := others(*outputRound)
		all := l.round(b, func() { time.Sleep(*outputRound) })
		streamed, items = append(streamed, all...), items+len(all)
		l.round(b, func() { alone, shares = append(alone, without), append(shares, others(*outputRound)/without) })
	}
	slices.Sort(streamed)
	b.ReportMetric(0, "ns/op")
	b.ReportMetric(float64(items)/float64(len(shares))/outputRound.Seconds(), "items/s")
	b.ReportMetric(streamed[len(streamed)/2].Seconds()*1000, "p50-ms")
	b.ReportMetric(streamed[len(streamed)*99/100].Seconds()*1000, "p99-ms")
	b.ReportMetric(median(alone), "others/s")
	b.ReportMetric(median(shares), "others-share")
}

// round emits while during runs, and returns the latencies of these items.
func (l *outputLoad) round(b *testing.B, during func()) []time.Duration {
	b.Helper()
	l.until.Store(int64(time.Since(l.began) + *outputRound))
	during()
	testkit.Eventually(b, "all items have arrived", func() bool { return l.received.Load() == l.sent.Load() })
	l.mu.Lock()
	defer l.mu.Unlock()
	all := l.latencies
	l.latencies = nil
	return all
}

// start returns once all tasks run and have a reader.
func (l *outputLoad) start(b *testing.B, holder, door *linked) {
	b.Helper()
	ctx, cancel := context.WithCancel(b.Context())
	var readers sync.WaitGroup
	holder.work(worker.Handlers{"emit": func(handling context.Context, _ worker.Task) ([]byte, error) {
		return nil, l.emit(handling, ctx.Done())
	}}, *outputTasks)
	b.Cleanup(func() { cancel(); readers.Wait() })
	for i := range *outputTasks {
		id := fmt.Sprint("t", i)
		if _, err := holder.Enqueue(ctx, client.DurableTask{ID: id, Function: "emit"}); err != nil {
			b.Fatal(err)
		}
		stream, err := pb.NewTaskServiceClient(door.conn).ReadOutput(ctx, &pb.ReadOutputRequest{TaskId: id, Follow: true})
		if err != nil {
			b.Fatal(err)
		}
		readers.Go(func() { l.read(stream) })
	}
	testkit.Eventually(b, "all tasks run", func() bool { return holder.s.dispatch.Info().Running == *outputTasks })
}

func (l *outputLoad) emit(ctx context.Context, end <-chan struct{}) error {
	tick := time.NewTicker(outputPause)
	defer tick.Stop()
	for {
		select {
		case <-end:
			return nil
		case <-tick.C:
		}
		if now := time.Since(l.began); int64(now) < l.until.Load() {
			l.sent.Add(1)
			if err := worker.Emit(ctx, binary.AppendVarint(nil, int64(now))); err != nil {
				return err
			}
		}
	}
}

func (l *outputLoad) read(stream pb.TaskService_ReadOutputClient) {
	for {
		m, err := stream.Recv()
		if err != nil {
			return
		}
		now := time.Since(l.began)
		l.mu.Lock()
		for _, it := range m.GetItems() {
			emitted, _ := binary.Varint(it.GetData())
			l.latencies = append(l.latencies, now-time.Duration(emitted))
		}
		l.mu.Unlock()
		l.received.Add(int64(len(m.GetItems())))
	}
}
