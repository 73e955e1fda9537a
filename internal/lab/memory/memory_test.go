//go:build unix

package memory

import (
	"context"
	"io"
	"net/http"
	"regexp"
	"strconv"
	"strings"
	"testing"

	"google.golang.org/grpc"
	"google.golang.org/grpc/credentials/insecure"

	pb "reparto/gen/reparto/v1"
	"reparto/internal/test/testkit"
)

var binaries = testkit.Binaries{Programs: []string{"balancer"}}

func TestMain(m *testing.M) {
	defer binaries.Remove()
	m.Run()
}

const (
	mib    = 1 << 20
	memory = 64 * mib
	// caches is what may stay in use beside the account: the store's memory, and buffers for reuse.
	caches = 16 * mib
)

// thing is something that users can create.
type thing struct {
	name string
	// create creates it until that is refused, and returns the refusal.
	create func(*balancer) error
	// flag is what the refusal must name; empty if the things leave memory instead.
	flag string
}

var things = []thing{
	{"waits", (*balancer).waits, "--memory"},
	{"slow readers", (*balancer).slowReaders, "--memory"},
	{"idle readers", (*balancer).idleReaders, "--memory"},
	{"watches", (*balancer).watches, "--memory"},
	{"submitted tasks", (*balancer).submitted, "--memory"},
	{"unread outcomes", (*balancer).unreadOutcomes, "--memory"},
	{"workers", (*balancer).workers, "--memory"},
	{"functions", (*balancer).functions, "--memory"},
	{"keys", (*balancer).keys, "--memory"},
	{"callbacks", (*balancer).callbacks, "--memory"},
	{"dependents", (*balancer).dependents, "--memory"},
	{"dependencies", (*balancer).dependencies, "--memory"},
	{"steps", (*balancer).steps, ""},
	{"children", (*balancer).children, ""},
	{"signals", (*balancer).signals, "--memory"},
	{"metadata", (*balancer).metadata, ""},
	{"stacks", (*balancer).stacks, ""},
}

func TestBalancer_FilledUntilItRefuses_StaysWithinItsMemory(t *testing.T) {
	testkit.Long(t)
	for i := 0; i < len(things); i += testkit.Scale(4, 1) {
		thing := things[i]
		t.Run(thing.name, func(t *testing.T) {
			b := start(t)
			idle := b.live()
			if err := thing.create(b); (err == nil) != (thing.flag == "") || err != nil && !strings.Contains(err.Error(), thing.flag) {
				t.Fatalf("it ended with %v; want a refusal that names %q", err, thing.flag)
			}
			counted := b.counted(`\w+`) // runs may become dormant meanwhile
			full, counted := b.live(), max(counted, b.counted(`\w+`))
			t.Logf("idle %.1f MiB, full %.1f MiB more, counted %.1f MiB", float64(idle)/mib, float64(full-idle)/mib, float64(counted)/mib)
			if full > memory || full > idle+counted+caches || b.counted("other") > 0 {
				t.Fatal("the live memory exceeds --memory, or is missing from the account")
			}
			if err := b.enqueue(&pb.EnqueueTask{Function: "bystander", Payload: make([]byte, mib)}); err != nil {
				t.Errorf("a large task of another function: %v", err)
			}

			b.release()
			testkit.Eventually(t, "only the test's own connections are counted", func() bool { return b.counted(`\w+`) < mib/4 })
			after := b.live()
			if t.Logf("afterwards %.1f MiB more", float64(after-idle)/mib); after > idle+caches {
				t.Errorf("the memory was not given back")
			}
		})
	}
}

type balancer struct {
	t             *testing.T
	process       *testkit.Process
	address, site string
	conn          *grpc.ClientConn
	tasks         pb.TaskServiceClient
	ctx           context.Context // of the things; release ends it
	end           context.CancelFunc
}

func start(t *testing.T) *balancer { return startWith(t, memory) }

func startWith(t *testing.T, memory int) *balancer {
	p, address := testkit.StartBalancer(t, binaries.Path(t, "balancer"), "--memory", strconv.Itoa(memory), "--store", "file:"+t.TempDir(),
		"--store-memory", "2MiB", "--pprof", "--max-streams", "100000", "--keep-outcomes", "1ms", "--send-limit", "10m", "--store-limit", "1m", "--heartbeat", "1m")
	b := &balancer{t: t, process: p, address: address, site: "http://" + p.WaitLine(`listening for HTTP.*address=(\S+)`)[1]}
	b.ctx, b.end = context.WithTimeout(t.Context(), 3*testkit.Patience)
	b.conn = b.dial(t.Context())
	b.tasks = pb.NewTaskServiceClient(b.conn)
	return b
}

func (b *balancer) must(err error) {
	b.t.Helper()
	if err != nil {
		b.t.Fatal(err)
	}
}

// dial returns a connection that ends with ctx. Its windows are small, so what it does not read stays at
// the balancer.
func (b *balancer) dial(ctx context.Context) *grpc.ClientConn {
	conn, err := grpc.NewClient(b.address, grpc.WithTransportCredentials(insecure.NewCredentials()), grpc.WithStaticStreamWindowSize(64<<10))
	b.must(err)
	context.AfterFunc(ctx, func() { _ = conn.Close() })
	return conn
}

// sum adds up the numbers that a pattern finds in a page.
func (b *balancer) sum(path, pattern string) (sum int) {
	resp, err := http.Get(b.site + path)
	b.must(err)
	page, err := io.ReadAll(resp.Body)
	b.must(err)
	b.must(resp.Body.Close())
	matches := regexp.MustCompile(pattern).FindAllSubmatch(page, -1)
	if len(matches) == 0 {
		b.t.Fatalf("%s has no %s", path, pattern)
	}
	for _, m := range matches {
		n, err := strconv.ParseFloat(string(m[1]), 64)
		b.must(err)
		sum += int(n)
	}
	return sum
}

// live returns the bytes of heap and stacks in use.
func (b *balancer) live() (bytes int) {
	for range 2 { // the second collection empties the pools
		bytes = b.sum("/debug/pprof/heap?gc=1&debug=1", `# (?:HeapAlloc|Stack) = (\d+)`)
	}
	return bytes
}

func (b *balancer) counted(kinds string) int {
	return b.sum("/metrics", `reparto_memory_bytes\{kind="`+kinds+`"\} (\S+)`)
}

// release ends all calls and tasks.
func (b *balancer) release() {
	b.end()
	for _, state := range []pb.TaskState{pb.TaskState_TASK_STATE_SCHEDULED, pb.TaskState_TASK_STATE_QUEUED} {
		for req := (&pb.CancelTasksRequest{Filter: &pb.TaskFilter{State: state}}); ; {
			resp, err := b.tasks.CancelTasks(b.t.Context(), req)
			b.must(err)
			if req.PageToken = resp.GetNextPageToken(); req.PageToken == "" {
				break
			}
		}
	}
}
