package sim

import (
	"fmt"

	"reparto/internal/engine/account"
)

// unrefusable bounds what a balancer of the simulation may hold beyond its limit and the headroom: adopted
// tasks that ran or take turns, callbacks, and the tasks that calls name.
const unrefusable = 128 << 10

// checkMemory reports an account that is negative, or whose tasks exceed the limit.
func (w *world) checkMemory(b *balancer, u account.Usage) {
	for kind, bytes := range u {
		if bytes < 0 {
			w.findings.report(allIsCounted, nil, "%s counts %d bytes of %v", b.name, bytes, account.Kind(kind))
		}
	}
	if most, held := w.plan.MaxMemory, u[account.Tasks]+u[account.Dependencies]; most > 0 && held > most+most/8+unrefusable {
		w.findings.report(allIsCounted, nil, "the tasks of %s take %d bytes, with a limit of %d", b.name, held, most)
	}
}

// leftInAccount describes what is counted although all tasks have ended. Workers and clients are still
// connected then, and functions have limits.
func leftInAccount(b *balancer, u account.Usage) (left []string) {
	for i, bytes := range u {
		if kind := account.Kind(i); bytes != 0 && kind != account.Connections && kind != account.Streams && kind != account.Keys {
			left = append(left, fmt.Sprintf("%s counts %d bytes of %v", b.name, bytes, kind))
		}
	}
	return left
}

// checkStopped reports connections and calls that are counted after their balancer has stopped.
func (w *world) checkStopped(b *balancer, u account.Usage) {
	for _, kind := range []account.Kind{account.Connections, account.Streams, account.Readers, account.Responses} {
		if u[kind] != 0 {
			w.findings.report(allIsCounted, nil, "%s has stopped, and counts %d bytes of %v", b.name, u[kind], kind)
		}
	}
}
