package cluster

import (
	"context"
	"errors"
	"fmt"
	"time"

	linkpb "reparto/gen/reparto/link/v1"
	"reparto/internal/engine/mail"
)

// replacementLimit is how long a stopping balancer may delay its shutdown to find a balancer that replaces it.
const replacementLimit = 2 * time.Second

var proposeReplacement = mail.NewTopic[*linkpb.ProposeReplacement, *linkpb.ReplacementDecided]("propose-replacement")

// FindReplacement returns the name of the balancer that replaces this stopping one, or an error that says why there is
// none. The cluster must have exactly one other balancer. That balancer qualifies if it can take over this balancer's
// tasks and has no workers.
//
// With a replacement, the shutdown should not wait for running tasks. That wait would hold up all queued tasks: a
// stopping balancer starts none, and the replacement has no workers yet. The wait is also needless, since the workers
// can continue their running tasks once they reconnect to the replacement (ADR 69).
//
// Call FindReplacement before this balancer drains. The drain sends idle workers to the other balancer, which would
// then have workers and no longer qualify.
func (c *Cluster) FindReplacement(ctx context.Context) (name string, _ error) {
	ctx, cancel := context.WithTimeout(ctx, replacementLimit)
	defer cancel()
	proposal := &linkpb.ProposeReplacement{PinnedBytes: int64(c.local.Info().Room.Pinned)}
	replies := proposeReplacement.AskOthers(ctx, c.mail, proposal)
	if len(replies) != 1 {
		return "", fmt.Errorf("%d other balancers share the store", len(replies))
	}
	reply := replies[0]
	if obstacle := reply.Answer.GetObstacle(); obstacle != "" {
		reply.Err = errors.New(obstacle)
	}
	if reply.Err != nil {
		return "", fmt.Errorf("balancer %s: %w", reply.Balancer, reply.Err)
	}
	return reply.Balancer, nil
}

func (c *Cluster) decideReplacement(_ context.Context, m *linkpb.ProposeReplacement) (*linkpb.ReplacementDecided, error) {
	info := c.local.Info()
	missing := info.Room.Missing(int(m.GetPinnedBytes()))
	var obstacle string
	switch {
	case info.Draining:
		obstacle = "it stops too"
	case info.StoreError != nil:
		obstacle = "it can't write to the store"
	case info.Sessions > 0:
		// Refuse to replace the stopping balancer, because a worker may be connected to both balancers. A worker lists
		// its running tasks only when it connects. One that is already connected here would never list the tasks that
		// it got from the stopping balancer, so this balancer would run them again.
		obstacle = "it has workers"
	case missing > 0:
		obstacle = fmt.Sprintf("it lacks %d MiB of memory for the tasks", mebibytes(missing))
	default:
		c.replacedAt.Store(new(time.Now()))
		// Each heartbeat also looks for tasks to take over. Send heartbeats more often for a while, so that the queued
		// tasks of the stopping balancer don't wait long.
		c.hurryBeats(c.opt.AnswerLimit)
	}
	return &linkpb.ReplacementDecided{Obstacle: obstacle}, nil
}

// replacesAnother reports whether this balancer has recently agreed to take over the tasks of a stopping balancer. The
// agreement counts for two lease periods: if the stopping balancer can't reach the store to release its tasks, they
// become free only when its lease expires.
func (c *Cluster) replacesAnother() bool {
	agreed := c.replacedAt.Load()
	return agreed != nil && time.Since(*agreed) < 2*c.opt.Lease
}
