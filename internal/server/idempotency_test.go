package server

import (
	"context"
	"errors"
	"io"
	"net"
	"net/http"
	"strings"
	"sync/atomic"
	"testing"
	"time"

	"google.golang.org/grpc/metadata"
	"google.golang.org/protobuf/types/known/emptypb"

	"reparto/internal/store/memory"
	"reparto/internal/test/testkit/memnet"
	"reparto/worker"
)

// callDoor makes a call whose key may be empty, and gives up when ctx ends.
type callDoor func(ctx context.Context, b *linked, key string) error

const chargeMethod = "/shop.Bank/Charge"

func callByHTTP(ctx context.Context, b *linked, key string) error {
	url := "http://" + siteAddress + "/v1/functions/charge"
	req, err := http.NewRequestWithContext(ctx, http.MethodPost, url, strings.NewReader("1"))
	if err != nil {
		return err
	}
	if key != "" {
		req.Header.Set("Idempotency-Key", key)
	}
	dial := func(ctx context.Context, _, address string) (net.Conn, error) { return b.host.Dial(ctx, address) }
	resp, err := (&http.Transport{DisableKeepAlives: true, DialContext: dial}).RoundTrip(req)
	if err != nil {
		return err
	}
	body, err := io.ReadAll(resp.Body)
	if resp.StatusCode != http.StatusOK {
		err = errors.New(string(body))
	}
	return errors.Join(err, resp.Body.Close())
}

func callAsService(ctx context.Context, b *linked, key string) error {
	if key != "" {
		ctx = metadata.AppendToOutgoingContext(ctx, "reparto-task-id", key)
	}
	return b.conn.Invoke(ctx, chargeMethod, &emptypb.Empty{}, &emptypb.Empty{})
}

func TestIdempotencyKey_CallerTimesOutAndAsksAgain_HandlerStartsOnce(t *testing.T) {
	cases := map[string]struct {
		key         string
		runs, pause time.Duration
		starts      int32
		stops       int32
	}{
		"while it runs":       {key: "k", runs: 10 * time.Second, pause: time.Second, starts: 1},
		"after its end":       {key: "k", runs: 10 * time.Second, pause: 30 * time.Second, starts: 1},
		"after the lingering": {key: "k", runs: 2 * time.Minute, pause: 70 * time.Second, starts: 2, stops: 1},
		"without a key":       {runs: 10 * time.Second, pause: time.Second, starts: 2, stops: 1},
	}
	for doorName, call := range map[string]callDoor{"HTTP": callByHTTP, "service": callAsService} {
		for name, c := range cases {
			t.Run(doorName+"/"+name, func(t *testing.T) {
				simulate(t, func(t *testing.T, s *site) {
					var starts, stops atomic.Int32
					charge := func(ctx context.Context, _ worker.Task) ([]byte, error) {
						starts.Add(1)
						select {
						case <-time.After(c.runs):
						case <-ctx.Done():
							stops.Add(1)
						}
						return nil, ctx.Err()
					}
					web := memnet.New().Host()
					port := HTTP{Address: siteAddress, Listener: web.Listen(siteAddress)}
					b := s.balancer("a", Options{Store: "memory:", HTTP: port})
					b.host = web // for callByHTTP
					b.work(worker.Handlers{"charge": charge, chargeMethod: charge}, 2)
					time.Sleep(time.Second)
					impatient, cancel := context.WithTimeout(t.Context(), 2*time.Second)
					defer cancel()
					if call(impatient, b, c.key) == nil {
						t.Fatal("the first call has not timed out")
					}
					time.Sleep(c.pause)

					err := call(t.Context(), b, c.key)

					if err != nil || starts.Load() != c.starts || stops.Load() != c.stops {
						t.Errorf("%d starts and %d stops, want %d and %d; error %v",
							starts.Load(), stops.Load(), c.starts, c.stops, err)
					}
				})
			})
		}
	}
}

func TestIdempotencyKey_CallerAsksAgainAtAnotherBalancer_HandlerStartsOnce(t *testing.T) {
	for doorName, call := range map[string]callDoor{"HTTP": callByHTTP, "service": callAsService} {
		for name, pause := range map[string]time.Duration{"while it runs": time.Second, "after its end": 30 * time.Second} {
			t.Run(doorName+"/"+name, func(t *testing.T) {
				simulate(t, func(t *testing.T, s *site) {
					var starts atomic.Int32
					charge := func(context.Context, worker.Task) ([]byte, error) {
						starts.Add(1)
						time.Sleep(10 * time.Second)
						return nil, nil
					}
					start := func(name string, store *memory.Store) *linked {
						store.Rename(name)
						web := memnet.New().Host()
						port := HTTP{Address: siteAddress, Listener: web.Listen(siteAddress)}
						b := s.balancer(name, Options{HTTP: port, Cluster: Cluster{Store: sharedMemory{store}}})
						b.host = web // for callByHTTP
						b.work(worker.Handlers{"charge": charge, chargeMethod: charge}, 2)
						return b
					}
					store := memory.New()
					a, b := start("a", store), start("b", store.Share())
					time.Sleep(5 * time.Second)
					impatient, cancel := context.WithTimeout(t.Context(), 2*time.Second)
					defer cancel()
					if call(impatient, a, "k") == nil {
						t.Fatal("the first call has not timed out")
					}
					time.Sleep(pause)

					if err := call(t.Context(), b, "k"); err != nil || starts.Load() != 1 {
						t.Errorf("%d starts; error %v", starts.Load(), err)
					}
				})
			})
		}
	}
}
