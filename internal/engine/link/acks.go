package link

import (
	"context"
	"maps"
	"time"

	"reparto/internal/wire/loop"
)

// acksInterval is how often AwaitAcknowledgements looks at the tasks.
const acksInterval = 10 * time.Millisecond

// AwaitAcknowledgements waits until the durable foreign tasks that are here now have ended, and their owners have
// stored the results. If ctx ends first, it returns how many tasks are left.
func (l *Link) AwaitAcknowledgements(ctx context.Context) (left int) {
	awaited := l.foreignTokens()
	for len(awaited) > 0 && loop.Sleep(ctx, acksInterval) {
		kept := l.foreignTokens()
		maps.DeleteFunc(awaited, func(token uint64, _ bool) bool { return !kept[token] })
	}
	return len(awaited)
}

// foreignTokens returns the tokens of the foreign tasks that their owners keep in a shared store.
func (l *Link) foreignTokens() map[uint64]bool {
	l.mu.Lock()
	defer l.mu.Unlock()
	tokens := map[uint64]bool{}
	for _, o := range l.owners {
		for token, f := range o.tasks {
			if f.journal != 0 {
				tokens[token] = true
			}
		}
	}
	return tokens
}
