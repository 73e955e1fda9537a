package e2e

import (
	"bytes"
	"context"
	"fmt"
	"io"
	"math/rand/v2"
	"net/http"
	"os"
	"os/exec"
	"slices"
	"strconv"
	"strings"
	"sync"
	"testing"
	"time"

	"google.golang.org/grpc"
	"google.golang.org/grpc/credentials/insecure"

	"reparto/client"
	"reparto/internal/blob"
	"reparto/internal/blob/blobtest"
	"reparto/internal/blob/stores"
	"reparto/internal/services"
	"reparto/internal/testkit"
	"reparto/worker"
)

// BenchmarkPayload_64MiB compares a task that has its payload in S3 with a bare upload and
// download of the same bytes. It reports the ratio of their speeds, and the processor time
// and the input and output of the balancer for each task.
func BenchmarkPayload_64MiB(b *testing.B) {
	location := services.SharedS3(b).Bucket(b)
	b.Setenv("AWS_ACCESS_KEY_ID", services.S3AccessKey)
	b.Setenv("AWS_SECRET_ACCESS_KEY", services.S3Secret)
	store, err := stores.Open(b.Context(), location, stores.Options{})
	if err != nil {
		b.Fatal(err)
	}
	b.Cleanup(func() { _ = store.Close() }) // it has only idle connections

	content := make([]byte, blob.PartSize)
	_, _ = rand.NewChaCha8([32]byte{}).Read(content) // never fails
	o, err := blob.Describe(bytes.NewReader(content))
	if err != nil {
		b.Fatal(err)
	}
	balancer, submit := startForPayloads(b, location)
	bare := func() {
		o.Key = blob.NewKey(time.Now(), "bare")
		up, err := store.Upload(b.Context(), o, "", time.Hour)
		if err != nil {
			b.Fatal(err)
		}
		if code := blobtest.Put(b.Context(), b, up.Parts[0], bytes.NewReader(content), o.Size); code != http.StatusOK {
			b.Fatalf("upload: status %d", code)
		}
		from, err := store.Download(b.Context(), o.Key, time.Hour)
		if err != nil {
			b.Fatal(err)
		}
		answer, err := http.Get(from.URL)
		if err != nil {
			b.Fatal(err)
		}
		if n, err := io.Copy(io.Discard, answer.Body); n != o.Size || err != nil {
			b.Fatalf("download: %d bytes, %v", n, err)
		}
		_ = answer.Body.Close() // it was only read
	}
	took := func(f func()) time.Duration {
		began := time.Now()
		f()
		return time.Since(began)
	}
	task := func() { submit(content) }
	task() // connects
	var ofTasks, ofBare, processor time.Duration
	var moved int64
	for b.Loop() {
		ofBare += took(bare)
		cpu, before := usedBy(b, balancer.Cmd.Process.Pid)
		ofTasks += took(task)
		cpuAfter, after := usedBy(b, balancer.Cmd.Process.Pid)
		processor, moved = processor+cpuAfter-cpu, moved+after-before
		for i, err := range store.List(b.Context(), "") {
			if err == nil {
				err = store.Delete(b.Context(), i.Key)
			}
			if err != nil {
				b.Fatal(err)
			}
		}
	}
	b.ReportMetric(ofBare.Seconds()/ofTasks.Seconds(), "of-bare-speed")
	b.ReportMetric(processor.Seconds()*1000/float64(b.N), "balancer-ms/task")
	b.ReportMetric(float64(moved)/1024/float64(b.N), "balancer-KiB/task")
}

// BenchmarkPayload_SmallBeside compares the 99th percentile of the latency of small tasks
// alone with that beside a task of 64 MiB after another. An iteration takes two seconds and
// the rest of a large task. S3 and the transfers use the same cores as the balancer.
func BenchmarkPayload_SmallBeside(b *testing.B) {
	b.Setenv("AWS_ACCESS_KEY_ID", services.S3AccessKey)
	b.Setenv("AWS_SECRET_ACCESS_KEY", services.S3Secret)
	_, submit := startForPayloads(b, services.SharedS3(b).Bucket(b))
	content := make([]byte, blob.PartSize)
	small := func() (all []time.Duration) {
		for end := time.Now().Add(time.Second); time.Now().Before(end); {
			began := time.Now()
			submit(content[:20])
			all = append(all, time.Since(began))
		}
		return all
	}
	submit(content) // connects
	var alone, beside []time.Duration
	for b.Loop() {
		alone = append(alone, small()...)
		measured := make(chan []time.Duration, 1)
		go func() { measured <- small() }()
		for len(measured) == 0 {
			submit(content)
		}
		beside = append(beside, <-measured...)
	}
	p99 := func(all []time.Duration) float64 {
		slices.Sort(all)
		return all[len(all)*99/100].Seconds()
	}
	b.ReportMetric(p99(alone)*1000, "p99-alone-ms")
	b.ReportMetric(p99(beside)/p99(alone), "p99-beside/alone")
}

// startForPayloads starts a balancer and a worker in this process. The returned function
// submits a task with a payload, which the worker reads.
func startForPayloads(b *testing.B, location string) (balancer *testkit.Process, submit func(payload []byte)) {
	balancer = testkit.Start(b, exec.Command(binaries.Path(b, "balancer"),
		"--grpc", "127.0.0.1:0", "--http", "", "--legacy-clients", "", "--legacy-workers", "", "--store", "memory:", "--blobs", location))
	address := balancer.WaitLine(`listening for gRPC.*address=(\S+)`)[1]
	conn, err := grpc.NewClient(address, worker.DialOptions(insecure.NewCredentials())...)
	if err != nil {
		b.Fatal(err)
	}
	ctx, stop := context.WithCancel(context.Background())
	var working sync.WaitGroup
	working.Go(func() {
		_ = worker.Run(ctx, conn, nil, worker.Options{Streams: map[string]worker.StreamHandler{
			"read": func(_ context.Context, _ worker.Task, in io.Reader, _ io.Writer) error {
				_, err := io.Copy(io.Discard, in)
				return err
			},
		}})
	})
	c, err := client.Dial(address)
	if err != nil {
		b.Fatal(err)
	}
	b.Cleanup(func() {
		stop()
		working.Wait()
		_, _ = c.Close(), conn.Close() // nothing is under way
	})
	return balancer, func(payload []byte) {
		out, err := c.SubmitLarge(b.Context(), client.Task{Function: "read"}, bytes.NewReader(payload))
		if err != nil {
			b.Error(err)
			return
		}
		_ = out.Close() // it was not read
	}
}

// usedBy returns the processor time of a process so far, in steps of 10 ms, and the bytes that
// it has read and written, also by network.
func usedBy(b *testing.B, pid int) (cpu time.Duration, moved int64) {
	stat, err := os.ReadFile(fmt.Sprintf("/proc/%d/stat", pid))
	if err != nil {
		b.Fatal(err)
	}
	// The name in parentheses may contain spaces; the state follows it.
	fields := strings.Fields(string(stat[bytes.LastIndexByte(stat, ')')+1:]))
	for _, ticks := range fields[11:13] { // in user mode and in the kernel
		n, err := strconv.Atoi(ticks)
		if err != nil {
			b.Fatal(err)
		}
		cpu += time.Duration(n) * 10 * time.Millisecond
	}
	text, err := os.ReadFile(fmt.Sprintf("/proc/%d/io", pid))
	var read, written int64
	if err == nil {
		_, err = fmt.Sscanf(string(text), "rchar: %d\nwchar: %d", &read, &written)
	}
	if err != nil {
		b.Fatal(err)
	}
	return cpu, read + written
}
