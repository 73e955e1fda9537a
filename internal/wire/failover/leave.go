package failover

import (
	"context"
	"sync/atomic"
	"time"

	"google.golang.org/genproto/googleapis/rpc/errdetails"
	"google.golang.org/grpc/codes"
	"google.golang.org/grpc/status"

	"reparto/gen/reason"
	"reparto/internal/wire/dial"
)

// movePause is the shortest time between two connections that are made because of a refusal. The
// calls that are refused together cause only one.
const movePause = 200 * time.Millisecond

// moves decides which calls leave a balancer that stops, or whose store fails.
type moves struct {
	due  atomic.Bool
	last atomic.Pointer[time.Time]
}

// AnotherMayAccept reports whether another balancer may accept a call that was refused for this reason.
func AnotherMayAccept(why string) bool {
	return why == string(reason.Draining) || why == string(reason.StoreUnavailable)
}

// Leave makes the next call use a new connection, to the target's next address. Conn itself calls
// it if a whole call is refused; see AnotherMayAccept.
func (c *Conn) Leave() {
	if last := c.moves.last.Load(); last == nil || time.Since(*last) >= movePause {
		c.moves.due.Store(true)
	}
}

// context returns the context for a call.
func (m *moves) context(ctx context.Context) context.Context {
	if !m.due.Load() || !m.due.Swap(false) {
		return ctx
	}
	m.last.Store(new(time.Now()))
	return dial.OnNextAddress(ctx)
}

// noteRefusal calls Leave if err asks for that.
func (c *Conn) noteRefusal(err error) {
	if status.Code(err) != codes.Unavailable {
		return
	}
	for _, d := range status.Convert(err).Details() {
		if i, ok := d.(*errdetails.ErrorInfo); ok && i.GetDomain() == "reparto" && AnotherMayAccept(i.GetReason()) {
			c.Leave()
		}
	}
}
