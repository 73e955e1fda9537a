package cluster

import (
	"context"
	"errors"
	"fmt"
	"time"

	linkpb "reparto/gen/reparto/link/v1"
	"reparto/internal/engine/mail"
)

// replacementLimit is how long the search for a replacement may delay a drain.
const replacementLimit = 2 * time.Second

var proposeReplacement = mail.NewTopic[*linkpb.ProposeReplacement, *linkpb.ReplacementDecided]("propose-replacement")

// FindReplacement returns the name of the balancer that replaces this one, or why there is none. A replacement is the
// only other balancer, can adopt the tasks of this one, and has no worker. So no task would start during a drain, and
// a worker that reaches any balancer afterwards reaches the adopter (ADR 69).
//
// Call it before the drain, which sends idle workers to the other balancer.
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
	case info.Sessions > 0: // one of them may serve both balancers, and would not bring its tasks here
		obstacle = "it has workers"
	case missing > 0:
		obstacle = fmt.Sprintf("it lacks %s of memory for the tasks", mebibytes(missing))
	default:
		c.replacedAt.Store(new(time.Now()))
		c.hurryBeats(c.opt.AnswerLimit) // queued tasks wait for the adoption, also if no worker claims one
	}
	return &linkpb.ReplacementDecided{Obstacle: obstacle}, nil
}

// replacesAnother reports whether this balancer has agreed to replace one whose lease may not have ended since. Its
// tasks will come here, also if it has lost the store and can't give them back.
func (c *Cluster) replacesAnother() bool {
	agreed := c.replacedAt.Load()
	return agreed != nil && time.Since(*agreed) < 2*c.opt.Lease
}
