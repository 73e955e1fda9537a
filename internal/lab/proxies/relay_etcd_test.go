package proxies

import (
	"fmt"
	"os/exec"
	"path/filepath"
	"strings"
	"testing"

	pb "reparto/gen/reparto/v1"
	"reparto/internal/engine/dispatch"
	"reparto/internal/test/testkit"
)

func hasWorker(t *testing.T, balancer string) bool {
	t.Helper()
	resp, err := pb.NewAdminServiceClient(dial(t, balancer)).ListWorkers(t.Context(), &pb.ListWorkersRequest{})
	if err != nil {
		t.Fatal(err)
	}
	return len(resp.GetWorkers()) > 0
}

// startEtcd starts an empty etcd, which has no reflection, and returns its address.
func startEtcd(t *testing.T) string {
	t.Helper()
	address, peers := testkit.FreePort(t), "http://"+testkit.FreePort(t)
	testkit.Start(t, exec.Command(testkit.Program(t, "etcd"), "--data-dir", filepath.Join(t.TempDir(), "data"),
		"--unsafe-no-fsync", "--heartbeat-interval", "20", "--election-timeout", "200",
		"--listen-client-urls", "http://"+address, "--advertise-client-urls", "http://"+address,
		"--listen-peer-urls", peers, "--initial-advertise-peer-urls", peers, "--initial-cluster", "default="+peers,
	)).WaitLine("serving insecure client requests")
	return address
}

// etcdctl runs that program against an address, and records what a user sees.
type etcdctl struct {
	t       *testing.T
	address string
	seen    strings.Builder
}

func (e *etcdctl) start(input, args string) *testkit.Process {
	e.t.Helper()
	all := strings.Fields("--dial-timeout 1m --command-timeout 1m --endpoints " + e.address + " " + args)
	cmd := exec.Command(testkit.Program(e.t, "etcdctl"), all...)
	cmd.Stdin = strings.NewReader(input)
	return testkit.Start(e.t, cmd)
}

// run returns the standard output of a command.
func (e *etcdctl) run(input, args string) string {
	e.t.Helper()
	p := e.start(input, args)
	code := p.Exit()
	_, message, _ := strings.Cut(p.Output(), "Error: ") // the log before it has the time and the address
	fmt.Fprintf(&e.seen, "$ %s\n%s%sexit %d\n", args, p.Stdout(), message, code)
	return p.Stdout()
}

// etcdSession runs commands with methods of all kinds that etcd has, and returns what they have printed.
func etcdSession(t *testing.T, address string) string {
	e := &etcdctl{t: t, address: address}
	watch := e.start("", "watch --rev 1 --prefix shop/")
	e.run("", "put shop/a 1")
	watch.WaitLine("^shop/a$")
	e.run(strings.Repeat("x", 1<<20), "put large")
	e.run("value(\"shop/a\") = \"1\"\n\nput shop/b 2\n\nput shop/b wrong\n\n", "txn")
	e.run("", "get --prefix shop/")
	e.run("", "get large")
	e.run("", "get --rev 1000 shop/a")

	_, granted, _ := strings.Cut(e.run("", "lease grant 600"), "lease ")
	lease, _, _ := strings.Cut(granted, " ")
	e.run("", "put shop/held 3 --lease "+lease)
	renewal := e.start("", "lease keep-alive "+lease).WaitLine(".*keepalived.*")
	e.run("", "lease keep-alive --once "+lease)
	e.run("", "lease revoke "+lease)
	e.run("", "lease keep-alive --once "+lease)
	e.run("", "put shop/end done")
	watch.WaitLine("^done$")

	snapshot := filepath.Join(t.TempDir(), "snapshot")
	saved := e.start("", "snapshot save "+snapshot).Exit() // the program checks the digest at the end of the stream
	seen := fmt.Sprintf("%swatch:\n%s%s\nsnapshot: %d\n", &e.seen, watch.Stdout(), renewal[0], saved)
	return strings.ReplaceAll(seen, lease, "LEASE")
}

func TestRelay_Etcdctl_SeesTheSameAsDirectly(t *testing.T) {
	testkit.Long(t)
	want := etcdSession(t, startEtcd(t))
	for _, part := range []string{"shop/b\n2\n", "future revision", "DELETE\nshop/held", "TTL(600)", "snapshot: 0"} {
		if !strings.Contains(want, part) {
			t.Fatalf("etcd itself has not printed %q:\n%s", part, abridged(want))
		}
	}
	eachFront(t, func(t *testing.T, start func(one, two string, s stores) front) {
		const services = "etcdserverpb.KV,etcdserverpb.Watch,etcdserverpb.Lease,etcdserverpb.Maintenance"
		b := startBalancer(t, dispatch.Options{})
		f := start(b, b, storeEach)
		startForwarder(t, f.workers, services+"=grpc://"+startEtcd(t))
		awaitService(t, f.clients, "etcdserverpb.KV")
		if got := etcdSession(t, f.clients); got != want {
			t.Errorf("etcdctl has printed:\n%s\nDirectly, it has printed:\n%s", abridged(got), abridged(want))
		}
	})
}

// abridged shortens the large value.
func abridged(seen string) string { return strings.ReplaceAll(seen, strings.Repeat("x", 1<<10), "x") }
