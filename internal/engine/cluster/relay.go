package cluster

import (
	"context"
	"errors"
)

// Reply is what one balancer has answered to AskOthers.
type Reply struct {
	Balancer string
	Answer   []byte
	// Err is why there is no answer. TooOld says that the balancer does not know the topic.
	Err    error
	TooOld bool
}

// Serve sets the handler for a topic of another package, which encodes its questions and answers
// itself. Call it before Run. The handler may get a question twice, and must not take long.
func (c *Cluster) Serve(name string, handle func(ctx context.Context, question []byte) ([]byte, error)) {
	topic[[]byte, []byte](name).serve(c, handle)
}

// AskOthers passes a question to the handlers of Serve at all other balancers, and returns a Reply
// for each, in the order of their names. It waits for no longer than Options.AnswerLimit.
func (c *Cluster) AskOthers(ctx context.Context, name string, question []byte) (all []Reply) {
	for _, r := range topic[[]byte, []byte](name).askOthers(ctx, c, question) {
		all = append(all, Reply{Balancer: r.Balancer, Answer: r.Answer, Err: r.Err, TooOld: errors.Is(r.Err, errTooOld)})
	}
	return all
}
