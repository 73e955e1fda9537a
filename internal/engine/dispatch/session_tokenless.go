package dispatch

import "time"

// tokenlessPause is the least time between two warnings about the results of one session that lack their tokens.
const tokenlessPause = time.Minute

// warnTokenless logs a result whose token is 0. Any other unknown token may be that of a late or repeated result, which
// is normal. The caller holds d.mu.
func (s *session) warnTokenless(now time.Time, r *Result) {
	if now.Sub(s.tokenlessAt) < tokenlessPause {
		return
	}
	s.tokenlessAt = now
	s.d.log.Warn("a result has no token; it is ignored, and its slot stays occupied",
		"worker_id", s.workerID, "session_id", s.id, "task_id", r.TaskID,
		"do", "let the worker copy task_id, attempt and token from each AssignTask into its TaskResult")
}
