package memory

import (
	"fmt"
	"math/rand/v2"
	"os"
	"os/exec"
	"path/filepath"
	"regexp"
	"strconv"
	"testing"

	"golang.org/x/sync/errgroup"

	pb "reparto/gen/reparto/v1"
	"reparto/internal/host/heap"
	"reparto/internal/test/testkit"
)

func TestBalancer_BuiltWithoutCgo_StaysWithinItsMemory(t *testing.T) {
	testkit.Long(t)
	checkPeak(t, binaries.Path(t, "balancer"))
}

// With cgo, the store takes its tables and its cache from the C library, which Go's collector does not limit.
func TestBalancer_BuiltWithCgo_StaysWithinItsMemory(t *testing.T) {
	testkit.BeforeRelease(t)
	checkPeak(t, buildWithCgo(t))
}

func buildWithCgo(t *testing.T) (path string) {
	testkit.Program(t, "gcc")
	path = filepath.Join(t.TempDir(), "balancer")
	// The tag only saves time: it leaves out a zstd in C that the store never calls.
	build := exec.Command("go", "build", "-buildvcs=false", "-tags=pebblegozstd", "-ldflags=-s -w",
		"-o", path, "reparto/cmd/balancer")
	build.Env = append(os.Environ(), "CGO_ENABLED=1")
	if out, err := build.CombinedOutput(); err != nil {
		t.Fatalf("build with cgo: %v\n%s", err, out)
	}
	return path
}

// checkPeak gives a balancer more tasks than its worker can run, and checks the memory of its process.
func checkPeak(t *testing.T, program string) {
	const limit = 256 * mib
	t.Setenv("GOMAXPROCS", "8") // as on a larger machine: what malloc keeps may grow with the threads
	p, address := testkit.StartBalancer(t, program, "--memory", strconv.Itoa(limit), "--store", "file:"+t.TempDir(),
		"--store-limit", "1m")
	b := &balancer{t: t, address: address, ctx: t.Context()}
	b.tasks = pb.NewTaskServiceClient(b.dial(b.ctx))
	worker := testkit.Binaries{Programs: []string{"worker"}}
	t.Cleanup(worker.Remove)
	testkit.Start(t, exec.Command(worker.Path(t, "worker"), "--balancer", address, "--slots=256"))
	var callers errgroup.Group
	for caller := range byte(8) {
		callers.Go(func() error { return b.backlog(caller) })
	}
	b.must(callers.Wait())

	peak, outside := b.peakBytes(p), b.bytesOutsideHeap(p)
	t.Logf("at most %d MiB; now %d MiB outside of Go's heap", peak/mib, outside/mib)
	if peak > limit {
		t.Error("the process has exceeded --memory")
	}
	// This shows at once what would reach the limit only after a much longer load. Go's runtime has a few MiB there too.
	if store := heap.Derive(limit).Store; outside > 2*store {
		t.Errorf("the C library holds far more than the store's %d MiB", store/mib)
	}
}

// backlog enqueues tasks with payloads of up to 2 KiB, and reads some of them.
func (b *balancer) backlog(caller byte) error {
	source := rand.NewChaCha8([32]byte{caller})
	random, noise := rand.New(source), make([]byte, 2<<10)
	id := func(i int) string { return fmt.Sprintf("%d-%d", caller, i) }
	batch := make([]*pb.EnqueueTask, 500)
	return repeat(50, func(round int) error {
		_, _ = source.Read(noise) // never fails
		for i := range batch {
			payload := noise[random.IntN(len(noise)):]
			batch[i] = &pb.EnqueueTask{Function: "echo", TaskId: id(round*len(batch) + i), Payload: payload}
		}
		if err := b.enqueue(batch...); err != nil {
			return err
		}
		return repeat(5, func(int) error {
			earlier := id(random.IntN((round + 1) * len(batch)))
			_, err := b.tasks.GetTask(b.ctx, &pb.GetTaskRequest{TaskId: earlier, View: pb.TaskView_TASK_VIEW_FULL})
			return err
		})
	})
}

// proc returns one of the kernel's files about a process.
func (b *balancer) proc(p *testkit.Process, name string) string {
	text, err := os.ReadFile(fmt.Sprintf("/proc/%d/%s", p.Cmd.Process.Pid, name))
	b.must(err)
	return string(text)
}

func (b *balancer) peakBytes(p *testkit.Process) int {
	kib, err := strconv.Atoi(regexp.MustCompile(`VmHWM:\s+(\d+) kB`).FindStringSubmatch(b.proc(p, "status"))[1])
	b.must(err)
	return kib << 10
}

// bytesOutsideHeap returns the anonymous memory of a process without Go's heap, which is the largest mapping with
// its neighbours.
func (b *balancer) bytesOutsideHeap(p *testkit.Process) (bytes int) {
	mapping := regexp.MustCompile(`(?ms)^([0-9a-f]+)-.*?^Anonymous:\s+(\d+) kB`)
	sizes, largest := map[uint64]int{}, uint64(0) // by address
	for _, m := range mapping.FindAllStringSubmatch(b.proc(p, "smaps"), -1) {
		address, err := strconv.ParseUint(m[1], 16, 64)
		b.must(err)
		kib, err := strconv.Atoi(m[2])
		b.must(err)
		sizes[address] = kib << 10
		if sizes[address] > sizes[largest] {
			largest = address
		}
	}
	for address, size := range sizes {
		if max(address, largest)-min(address, largest) > 512*mib {
			bytes += size
		}
	}
	return bytes
}
