package worker

import (
	"context"
	"errors"
	"fmt"

	"reparto/gen/reason"
	"reparto/internal/wire/relay"
)

// relaySocket is the relay.Opener of a job that has opened a WebSocket.
func (j *job) relaySocket(use func(context.Context, *relay.Conn)) error {
	f := j.pool.forwarding
	defer f.sockets.Add(-1)
	if int(f.sockets.Add(1)) >= j.pool.slots && !f.hasWarnedOfSockets.Swap(true) {
		j.pool.log.Warn("WebSockets hold all slots, so further requests wait until one closes",
			"slots", j.pool.slots, "do", "raise --slots: each open socket holds one")
	}
	call := j.openRelay(j)
	defer call.close()
	use(call.ctx, call.Conn)
	err := call.AwaitEnd()
	switch {
	case err == nil:
		return nil
	case j.Err() != nil:
		return context.Cause(j)
	case errors.Is(err, errRelayDrained):
		return Fail(string(reason.Draining), err)
	}
	return Fail(string(reason.StreamBroken), fmt.Errorf("the WebSocket broke off: %w", err))
}
