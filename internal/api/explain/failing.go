package explain

import (
	"fmt"
	"strings"

	"reparto/internal/engine/dispatch"
)

// explainFailing says, after a space, that the task's function or some of its workers are failing; empty if neither.
func explainFailing(pool dispatch.FailingPool) (text string) {
	switch {
	case pool.Workers > 0:
		text = nameFailingWorkers(pool)
	case pool.Unblamed > 0:
		text = fmt.Sprintf(" Its function is failing: %d tasks in a row have ended with errors or timeouts."+
			" No worker is blamed, since no other one has kept succeeding.", dispatch.FailingStreak)
	}
	if pool.HeldSlots > 0 {
		text += fmt.Sprintf(" Slots that are held for a few seconds after their errors: %d.", pool.HeldSlots)
	}
	return text
}

func nameFailingWorkers(pool dispatch.FailingPool) string {
	names := strings.Join(pool.Names, ", ")
	if more := pool.Workers - len(pool.Names); more > 0 {
		names += fmt.Sprintf(" and %d more", more)
	}
	text := fmt.Sprintf(" Workers that are failing for its function, with %d errors or timeouts in a row: %s.",
		dispatch.FailingStreak, names)
	if pool.PassedOver {
		return text + " They get fewer tasks until they recover."
	}
	return text + " They are not passed over, and may get most of the tasks."
}
