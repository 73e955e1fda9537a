package explain

import (
	"fmt"
	"strings"

	"reparto/internal/engine/dispatch"
)

// explainFailing names the failing workers of the task's function, after a space; empty if there are none.
func explainFailing(pool dispatch.FailingPool) string {
	if pool.Workers == 0 {
		return ""
	}
	names := strings.Join(pool.Names, ", ")
	if more := pool.Workers - len(pool.Names); more > 0 {
		names += fmt.Sprintf(" and %d more", more)
	}
	text := fmt.Sprintf(" Workers that are failing for its function, with %d errors or timeouts in a row: %s.",
		dispatch.FailingStreak, names)
	if pool.PassedOver {
		text += " They get fewer tasks until they recover."
	} else {
		text += " They are not passed over, and may get most of the tasks."
	}
	if pool.HeldSlots > 0 {
		text += fmt.Sprintf(" Slots that are held for a few seconds after their errors: %d.", pool.HeldSlots)
	}
	return text
}
