package doctor

import (
	"context"
	"fmt"
	"strings"
	"time"

	"google.golang.org/grpc"

	pb "reparto/gen/reparto/v1"
	"reparto/internal/text/timespan"
)

// clockSample is a sample of a balancer's clock.
type clockSample struct {
	serverID string
	ahead    time.Duration // of this machine's clock
	trip     time.Duration // round-trip time; ahead may be wrong by half of it
}

// skewWarning is the difference between clocks from which a warning is given. It
// matters for absolute times: run_at, expire_time and a token's expiry.
const skewWarning = 2 * time.Second

// serverInfo requests the balancer's state and records its clock.
func (e *examination) serverInfo(ctx context.Context, conn *grpc.ClientConn) (*pb.GetServerInfoResponse, error) {
	limited, cancel := e.within(ctx)
	defer cancel()
	began := e.o.Now()
	resp, err := pb.NewAdminServiceClient(conn).GetServerInfo(limited, &pb.GetServerInfoRequest{})
	trip := e.o.Now().Sub(began)
	if err == nil && resp.GetTime() != nil {
		e.clocks = append(e.clocks, clockSample{resp.GetServerId(), resp.GetTime().AsTime().Sub(began.Add(trip / 2)), trip})
	}
	return resp, err
}

// spreadAttempts is the number of connections, and of calls on one connection, that are
// made to see whether they reach different balancers.
const spreadAttempts = 6

// spread checks whether connections, or the calls of one connection, reach several
// balancers.
func (e *examination) spread(ctx context.Context) {
	if e.info == nil {
		e.skip("spread", "this caller may not see which balancer answers")
		return
	}
	calls, connections := map[string]int{}, map[string]int{}
	broken, shared := 0, true
	var last error
	note := func(ids map[string]int, conn *grpc.ClientConn) {
		resp, err := e.serverInfo(ctx, conn)
		if err != nil {
			broken, last = broken+1, err
			return
		}
		ids[resp.GetServerId()]++
		shared = shared && strings.HasPrefix(resp.GetStore(), "postgres")
	}
	for range spreadAttempts {
		note(calls, e.conn)
	}
	for range spreadAttempts { // keep all open, so that a proxy can spread them
		conn, err := e.o.Dial()
		if err != nil {
			broken, last = broken+1, err
			continue
		}
		defer func() { _ = conn.Close() }() // all calls have ended: an error has no consequences
		note(connections, conn)
	}
	if ctx.Err() != nil {
		return
	}
	f := Finding{Check: "spread", Status: OK, Values: map[string]any{"balancers_of_connections": len(connections), "balancers_of_calls": len(calls)}}
	switch {
	case len(calls) > 1 && shared:
		f.Said = fmt.Sprintf("calls of one connection reach %d balancers, which keep their tasks in PostgreSQL", len(calls))
	case len(calls) > 1:
		f.Status = Warn
		f.Said = fmt.Sprintf("calls of one connection reach %d balancers: each knows only what was enqueued with it, so that wait, get and cancel may find nothing", len(calls))
		f.Do = "send the calls of a client to one balancer"
		e.addFault(fault{kind: scattered})
	case len(connections) > 1:
		f.Said = fmt.Sprintf("%d connections reach %d balancers, the calls of one connection a single one", spreadAttempts, len(connections))
	default:
		f.Said = fmt.Sprintf("%d connections, and %d calls of one, reach a single balancer", spreadAttempts, spreadAttempts)
	}
	if broken > 0 {
		f.Status, f.Said = Fail, fmt.Sprintf("%d of %d calls failed, the last with: %s; %s", broken, 2*spreadAttempts, errorText(last), f.Said)
		f.Do = "look for a limit on connections, and for a balancer that the proxy takes for healthy and that is not"
	}
	e.found(f)
}

// clock reports the largest difference between a balancer's clock and this machine's.
// For each balancer it uses the sample with the shortest round trip.
func (e *examination) clock(context.Context) {
	if len(e.clocks) == 0 {
		e.skip("clock", "the balancer did not send its time")
		return
	}
	best := map[string]clockSample{}
	for _, h := range e.clocks {
		if b, ok := best[h.serverID]; !ok || h.trip < b.trip {
			best[h.serverID] = h
		}
	}
	var worst clockSample
	for _, h := range best {
		if worst.serverID == "" || h.ahead.Abs()-h.trip/2 > worst.ahead.Abs()-worst.trip/2 {
			worst = h
		}
	}
	which, unsure := "ahead of", worst.trip/2
	if worst.ahead < 0 {
		which = "behind"
	}
	f := Finding{
		Check: "clock", Status: OK, Said: fmt.Sprintf("the balancer's is %s %s this machine's, give or take %s", timespan.Rounded(worst.ahead.Abs()), which, timespan.Rounded(unsure)),
		Values: map[string]any{"ahead_ms": millis(worst.ahead), "unsure_ms": millis(unsure)},
	}
	if worst.ahead.Abs()-unsure > skewWarning {
		f.Status, f.Do = Warn, "set both by NTP: points of time (run_at, expire_time, the expiry of tokens and certificates) mean another moment there"
	}
	e.found(f)
}
