package e2e

import (
	"bytes"
	"context"
	"crypto/sha256"
	"fmt"
	"io"
	"math/rand/v2"
	"net/http"
	"os"
	"os/exec"
	"slices"
	"sync"
	"testing"
	"time"

	"golang.org/x/sys/unix"
	"google.golang.org/grpc"
	"google.golang.org/grpc/credentials/insecure"

	"reparto/client"
	"reparto/internal/blob"
	"reparto/internal/blob/blobtest"
	"reparto/internal/blob/stores"
	"reparto/internal/test/testkit"
	"reparto/internal/test/testkit/servers"
	"reparto/worker"
)

// BenchmarkPayload_64MiB compares a task that has its payload in S3 with a bare upload and
// download of the same bytes, which compute no digest. It reports medians:
//
//   - of-bare-speed: the ratio of their speeds.
//   - ceiling: the highest ratio that this machine allows. The URL contains the SHA-256, so the
//     upload can't begin before that is known, and the download can't end before its own.
//   - balancer-ms/task and balancer-KiB/task: the processor time and the I/O of the balancer.
//   - balancer-ms/small: its processor time for a task of 20 bytes and the duration of a bare
//     transfer. That is the cost of timers and of waking up with cold caches.
func BenchmarkPayload_64MiB(b *testing.B) {
	bare := newBare(b)
	balancer, submit := startForPayloads(b, bare.location)
	pid := balancer.Cmd.Process.Pid
	submit(bare.content) // connects
	samples := medians{}
	for b.Loop() {
		start, _ := usedBy(b, pid)
		hash := millis(func() { _ = sha256.Sum256(bare.content) })
		put, get := millis(bare.put), millis(bare.get)
		submit(bare.content[:20])
		bare.deleteAll()
		cpu, moved := usedBy(b, pid)
		task := millis(func() { submit(bare.content) })
		bare.deleteAll()
		cpuAfter, movedAfter := usedBy(b, pid)
		samples.add(map[string]float64{
			"of-bare-speed": (put + get) / task, "ceiling": (put + get) / (hash + put + max(hash, get)),
			"task-ms": task, "put-ms": put, "get-ms": get, "sha256-ms": hash,
			"balancer-ms/task": (cpuAfter - cpu).Seconds() * 1000, "balancer-ms/small": (cpu - start).Seconds() * 1000,
			"balancer-KiB/task": float64(movedAfter-moved) / 1024,
		})
	}
	samples.report(b)
}

// BenchmarkPayload_256MiB compares a task whose payload has four parts with four bare uploads
// and downloads of 64 MiB, one after another.
func BenchmarkPayload_256MiB(b *testing.B) {
	bare := newBare(b)
	_, submit := startForPayloads(b, bare.location)
	content := bytes.Repeat(bare.content, 4)
	submit(content[:20]) // connects
	samples := medians{}
	for b.Loop() {
		ofBare := 0.0
		for range 4 {
			ofBare += millis(bare.put) + millis(bare.get)
		}
		bare.deleteAll()
		samples.add(map[string]float64{"of-bare-speed": ofBare / millis(func() { submit(content) })})
		bare.deleteAll()
	}
	samples.report(b)
}

// BenchmarkPayload_SmallBeside compares the 99th percentile of the latency of small tasks alone
// with that beside one task of 64 MiB after another. S3 and the transfers use the same cores as
// the balancer, so the control is small tasks beside bare transfers, of which the balancer knows
// nothing. An iteration takes about three seconds.
func BenchmarkPayload_SmallBeside(b *testing.B) {
	bare := newBare(b)
	_, submit := startForPayloads(b, bare.location)
	small := func() (all []float64) {
		for end := time.Now().Add(time.Second); time.Now().Before(end); {
			all = append(all, millis(func() { submit(bare.content[:20]) }))
		}
		return all
	}
	beside := func(transfer func()) []float64 {
		defer bare.deleteAll()
		measured := make(chan []float64, 1)
		go func() { measured <- small() }()
		for len(measured) == 0 {
			transfer()
		}
		return <-measured
	}
	submit(bare.content) // connects
	var alone, besideTasks, besideBare []float64
	for b.Loop() {
		alone = append(alone, small()...)
		besideTasks = append(besideTasks, beside(func() { submit(bare.content) })...)
		besideBare = append(besideBare, beside(func() { bare.put(); bare.get() })...)
	}
	b.ReportMetric(centile(alone, 99), "p99-alone-ms")
	b.ReportMetric(centile(besideTasks, 99)/centile(alone, 99), "p99-beside/alone")
	b.ReportMetric(centile(besideBare, 99)/centile(alone, 99), "p99-beside-bare/alone")
}

// millis returns how many milliseconds f takes.
func millis(f func()) float64 {
	began := time.Now()
	f()
	return time.Since(began).Seconds() * 1000
}

// centile sorts the values and returns the one that n percent of them don't exceed.
func centile(values []float64, n int) float64 {
	slices.Sort(values)
	return values[len(values)*n/100]
}

// medians collects the values of each iteration by their units.
type medians map[string][]float64

func (m medians) add(values map[string]float64) {
	for unit, v := range values {
		m[unit] = append(m[unit], v)
	}
}

func (m medians) report(b *testing.B) {
	for unit, values := range m {
		b.ReportMetric(centile(values, 50), unit)
	}
}

// bareS3 transfers 64 MiB by presigned URLs, without a balancer or an SDK.
type bareS3 struct {
	b        *testing.B
	location string
	store    blob.Store
	content  []byte
	object   blob.Object
}

func newBare(b *testing.B) *bareS3 {
	s := &bareS3{b: b, location: servers.SharedS3(b).Bucket(b), content: make([]byte, blob.PartSize)}
	var err error
	if s.store, err = stores.Open(b.Context(), s.location, stores.Options{}); err != nil {
		b.Fatal(err)
	}
	b.Cleanup(func() { _ = s.store.Close() })          // it has only idle connections
	_, _ = rand.NewChaCha8([32]byte{}).Read(s.content) // never fails
	s.object = blob.Object{Size: blob.PartSize, SHA256: sha256.Sum256(s.content)}
	return s
}

func (s *bareS3) put() {
	s.object.Key = blob.NewKey(time.Now(), "bare")
	up, err := s.store.Upload(s.b.Context(), s.object, "", time.Hour)
	if err != nil {
		s.b.Fatal(err)
	}
	if code := blobtest.Put(s.b.Context(), s.b, up.Parts[0], bytes.NewReader(s.content), s.object.Size); code != http.StatusOK {
		s.b.Fatalf("upload: status %d", code)
	}
}

func (s *bareS3) get() {
	from, err := s.store.Download(s.b.Context(), s.object.Key, time.Hour)
	if err != nil {
		s.b.Fatal(err)
	}
	answer, err := http.Get(from.URL)
	if err != nil {
		s.b.Fatal(err)
	}
	if n, err := io.Copy(io.Discard, answer.Body); n != s.object.Size || err != nil {
		s.b.Fatalf("download: %d bytes, %v", n, err)
	}
	_ = answer.Body.Close() // it was only read
}

// deleteAll empties the bucket before the system writes the objects to its disk.
func (s *bareS3) deleteAll() {
	for i, err := range s.store.List(s.b.Context(), "") {
		if err == nil {
			err = s.store.Delete(s.b.Context(), i.Key)
		}
		if err != nil {
			s.b.Fatal(err)
		}
	}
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

// usedBy returns the processor time of a process so far, and the bytes that it has read and
// written, also by network.
func usedBy(b *testing.B, pid int) (cpu time.Duration, moved int64) {
	var used unix.Timespec
	if err := unix.ClockGettime(int32(^pid<<3|2), &used); err != nil { // see clock_getcpuclockid(3)
		b.Fatal(err)
	}
	text, err := os.ReadFile(fmt.Sprintf("/proc/%d/io", pid))
	var read, written int64
	if err == nil {
		_, err = fmt.Sscanf(string(text), "rchar: %d\nwchar: %d", &read, &written)
	}
	if err != nil {
		b.Fatal(err)
	}
	return time.Duration(used.Nano()), read + written
}
