package dispatch

import "reparto/internal/engine/problem"

// isolationStalls returns a warning for operators about each of the given functions. Their tasks are suspected of
// crashing the process that runs them, so the balancer starts these tasks one at a time to find the culprit.
//
// For example, a process is killed three times while it runs six long tasks of the function "resize". After the third
// restart, one task starts, and five wait although slots are free. The next periodic check of the workers raises the
// warning for "resize". A task with only three crashes waits at most 20 s for its turn. So after 20 s the five tasks
// start too, and the following check clears the warning.
func isolationStalls(functions []string) (stalls []problem.Fact) {
	for _, function := range functions {
		stalls = append(stalls, problem.Fact{Function: function})
	}
	return stalls
}
