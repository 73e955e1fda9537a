package backlog

import (
	"context"
	"fmt"
	"io/fs"
	"path/filepath"
	"slices"
	"testing"
	"time"

	"reparto/client"
	"reparto/internal/test/testkit"
	"reparto/worker"
)

// BenchmarkLongChat gives one run N/2 turns in the file store. Each takes a signal and saves a step, and the run begins
// again after 20. It reports the mean time of the 100 turns before each power of ten, and the store's size then.
func BenchmarkLongChat(b *testing.B) {
	const window = 100
	programs, dir := &testkit.Binaries{Programs: []string{"balancer"}}, b.TempDir()
	defer programs.Remove()
	r := &run{b: b, programs: programs, store: "file:" + dir}
	for b.Loop() {
		r.start("a")
		r.enqueue([]client.DurableTask{{ID: "chat", Function: "echo"}})
		replied := make(chan error)
		send := func(ctx context.Context) error {
			_, err := r.client.Send(ctx, "chat", client.Signal{Name: "message", Value: make([]byte, 100)})
			select {
			case replied <- err:
			case <-b.Context().Done():
			}
			return err
		}
		r.serve(1, worker.Handlers{"echo": talkToItself(send)})
		began := time.Now()
		for turn := 1; turn <= *tasks/2; turn++ {
			if err := <-replied; err != nil {
				b.Fatal(err)
			}
			if slices.Contains([]int{100, 1000, 10_000, 100_000}, turn) {
				b.ReportMetric(time.Since(began).Seconds()*1000/window, fmt.Sprint("ms-at-", turn))
				b.ReportMetric(float64(tableBytes(b, dir))/1000, fmt.Sprint("kB-at-", turn))
			}
			if turn%window == 0 {
				began = time.Now()
			}
		}
	}
	b.ReportMetric(0, "ns/op")
}

// talkToItself returns a handler whose steps send the signals that it takes.
func talkToItself(send func(context.Context) error) worker.Handler {
	return func(ctx context.Context, _ worker.Task) ([]byte, error) {
		for turn := range 20 {
			if err := worker.Do(ctx, fmt.Sprint("reply/", turn), send); err != nil {
				return nil, err
			}
			if _, err := worker.Receive(ctx, fmt.Sprint("message/", turn), "message"); err != nil {
				return nil, err
			}
		}
		return nil, worker.BeginAgain(ctx, nil)
	}
}

// tableBytes returns the size of a file store without its logs, which have a fixed size.
func tableBytes(b *testing.B, dir string) (n int64) {
	b.Helper()
	err := filepath.WalkDir(dir, func(path string, entry fs.DirEntry, err error) error {
		if err == nil && filepath.Ext(path) == ".sst" {
			if info, gone := entry.Info(); gone == nil {
				n += info.Size()
			}
		}
		return err
	})
	if err != nil {
		b.Fatal(err)
	}
	return n
}
