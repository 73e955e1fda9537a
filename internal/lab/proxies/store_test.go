package proxies

import (
	"context"
	"errors"
	"net"
	"net/http"
	"net/url"
	"regexp"
	"strings"
	"testing"
	"time"

	"google.golang.org/grpc/codes"
	"google.golang.org/grpc/status"

	"reparto/client"
	pb "reparto/gen/reparto/v1"
	"reparto/internal/core/task"
	"reparto/internal/engine/dispatch"
	"reparto/internal/store/memory"
	"reparto/internal/test/testkit"
	"reparto/internal/test/testkit/servers"
)

// pair is two balancers on one database. Each reaches it through a relay of its own.
type pair struct {
	grpc    [2]string
	webPort string // the same for both, as on two machines
	relays  [2]*servers.Relay
}

func startPair(t *testing.T) *pair {
	store, err := url.Parse(servers.SharedPostgres(t).Database(t))
	if err != nil {
		t.Fatal(err)
	}
	p, database := &pair{}, store.Host
	_, p.webPort, _ = net.SplitHostPort(testkit.FreePort(t))
	for i, host := range []string{"127.0.0.11", "127.0.0.12"} {
		testkit.Loopback(t, host)
		p.relays[i] = servers.NewRelay(t, database)
		store.Host = p.relays[i].Address
		_, p.grpc[i] = testkit.StartBalancer(t, binaries.Path(t, "balancer"), "--grpc", host+":0", "--http", host+":"+p.webPort, "--node", host, "--store", store.String())
		webs.Store(p.grpc[i], host+":"+p.webPort)
	}
	return p
}

// refusal enqueues a task without an SDK, and returns why it was refused; empty if it was not.
func refusal(t *testing.T, tasks pb.TaskServiceClient) string {
	resp, err := tasks.Enqueue(t.Context(), &pb.EnqueueRequest{Tasks: []*pb.EnqueueTask{{Function: "f"}}})
	if err != nil {
		return err.Error()
	}
	return resp.GetResults()[0].GetError().GetReason()
}

// always waits until so many tries in a row succeed that it is no chance.
func always(t *testing.T, what string, try func() bool) {
	t.Helper()
	inARow := 0
	testkit.Eventually(t, what, func() bool {
		if inARow++; !try() {
			inARow = 0
		}
		return inARow == 30
	})
}

func TestProxy_BalancerIsCutOff_DurableCallsReachTheOther(t *testing.T) {
	testkit.Long(t)
	t.Parallel()
	for program, start := range map[string]func(*testing.T, *pair) (grpc, web string){
		"haproxy": func(t *testing.T, p *pair) (string, string) {
			proxy := startConfigured(t, "haproxy", p.grpc[0], p.grpc[1], shipped(t, "haproxy", sharedStore))
			return proxy.address, proxy.web
		},
		"nginx": func(t *testing.T, p *pair) (string, string) {
			return startConfigured(t, "nginx", p.grpc[0], p.grpc[1], shipped(t, "nginx", sharedStore)).address, ""
		},
		"caddy": func(t *testing.T, p *pair) (string, string) {
			text := strings.ReplaceAll(shipped(t, "caddy", sharedStore), "health_port 8080", "health_port "+p.webPort)
			return runCaddy(t, p.grpc[0], p.grpc[1], text).address, ""
		},
		"traefik": func(t *testing.T, p *pair) (string, string) {
			clients, _ := startTraefik(t, p.grpc[0], p.grpc[1], sharedStore, func(text string) string {
				return strings.ReplaceAll(text, "port: 8080", "port: "+p.webPort)
			})
			return clients, ""
		},
	} {
		t.Run(program, func(t *testing.T) {
			t.Parallel()
			testkit.Program(t, program)
			p := startPair(t)
			address, web := start(t, p)
			tasks := pb.NewTaskServiceClient(dial(t, address))
			p.relays[0].Set(servers.Cut)
			testkit.Eventually(t, "the first balancer notices", func() bool { return refusal(t, pb.NewTaskServiceClient(dial(t, p.grpc[0]))) != "" })
			if program == "nginx" { // it has no health checks, and relies on the repeats of the SDK
				mostAreEnqueued(t, address)
			} else {
				always(t, "tasks are enqueued", func() bool { return refusal(t, tasks) == "" })
			}
			if web != "" {
				always(t, "tasks are enqueued by HTTP", func() bool { return postDurable(t, web) == http.StatusAccepted })
			}

			p.relays[1].Set(servers.Cut)
			testkit.Eventually(t, "the second balancer notices", func() bool { return refusal(t, pb.NewTaskServiceClient(dial(t, p.grpc[1]))) != "" })
			stays(t, func() {
				if why := refusal(t, tasks); why != "STORE_UNAVAILABLE" {
					t.Fatalf("without any store, the answer is %q", why)
				}
			})
			if _, err := tasks.Submit(t.Context(), &pb.SubmitRequest{Function: "_"}); status.Code(err) != codes.InvalidArgument {
				t.Errorf("Submit has not reached a balancer: %v", err)
			}
		})
	}
}

// mostAreEnqueued checks that far fewer calls of the SDK fail than reach the wrong balancer first.
func mostAreEnqueued(t *testing.T, address string) {
	t.Helper()
	c := dialSDK(t, address)
	var failures []error
	for range 20 {
		if _, err := c.Enqueue(t.Context(), client.DurableTask{Function: "f"}); err != nil {
			failures = append(failures, err)
		}
	}
	if len(failures) > 3 {
		t.Errorf("%d of 20 tasks were refused: %v", len(failures), failures[0])
	}
}

// stays repeats a check for as long as a proxy needs to notice a change.
func stays(t *testing.T, check func()) {
	t.Helper()
	began := time.Now()
	testkit.Eventually(t, "the proxy has checked again", func() bool {
		check()
		return time.Since(began) > 2500*time.Millisecond
	})
}

func postDurable(t *testing.T, web string) (code int) {
	r, err := http.NewRequestWithContext(t.Context(), "POST", "http://"+web+"/v1/functions/f", nil)
	if err != nil {
		t.Fatal(err)
	}
	r.Header.Set("Prefer", "respond-async")
	r.Close = true
	resp, err := http.DefaultClient.Do(r)
	if err != nil {
		return 0
	}
	_ = resp.Body.Close()
	return resp.StatusCode
}

// With a store for each balancer, only that balancer knows a client's tasks.
func TestHAProxy_OwnStoreFails_ClientStaysWithItsBalancer(t *testing.T) {
	testkit.Long(t)
	t.Parallel()
	testkit.Program(t, "haproxy")
	failing := startBalancer(t, dispatch.Options{Store: failingStore{memory.New()}})
	if why := refusal(t, pb.NewTaskServiceClient(dial(t, failing))); why != "STORE_UNAVAILABLE" {
		t.Fatalf("the answer is %q", why)
	}
	p := startProxy(t, "haproxy", failing, startBalancer(t, dispatch.Options{}))
	testkit.Eventually(t, "it is up for durable calls", func() bool {
		return regexp.MustCompile(`(?m)^durable,balancer1,.*,L7OK,`).MatchString(p.asks("show stat"))
	})
}

// failingStore fails every write.
type failingStore struct{ *memory.Store }

func (failingStore) Write(context.Context, []task.Change) ([]task.Verdict, error) {
	return nil, errors.New("no space left")
}
