package dispatch

import "time"

const (
	// wrongTokenPause is the least time between two warnings about the tokens of one session.
	wrongTokenPause = time.Minute
	// tokenSearchPause is the least time between two searches through the assignments of one session.
	tokenSearchPause = 100 * time.Millisecond
)

// wrongTokens warns of results that a worker has sent without the tokens of their assignments.
type wrongTokens struct{ nextLook time.Time }

// check is for a result whose token the session does not hold. That is normal for a late or repeated result, but not if
// the session holds the same attempt of the task under another token. The caller holds d.mu.
func (w *wrongTokens) check(now time.Time, s *session, r *Result) {
	if now.Before(w.nextLook) {
		return
	}
	w.nextLook = now.Add(tokenSearchPause)
	assigned := s.core.TokenOf(r.TaskID, r.Attempt)
	if r.Token != 0 && assigned == 0 {
		return
	}
	w.nextLook = now.Add(wrongTokenPause)
	fault, cure := "has no token", "let the worker copy task_id, attempt and token from each AssignTask into its TaskResult"
	if r.Token != 0 {
		fault = "has a token that matches no assignment"
	}
	if r.Token != 0 && float64(r.Token) == float64(assigned) {
		cure = "the worker has rounded the token: let it keep all 64 bits, as with longs: String in JavaScript"
	}
	s.d.log.Warn("a result "+fault+"; it is ignored, and its slot stays occupied",
		"worker_id", s.workerID, "session_id", s.id, "task_id", r.TaskID, "do", cure)
}
