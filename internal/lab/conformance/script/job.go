package script

// JobOptions are options that a test sets either when it defines a job, or when it enqueues the job. A zero field is
// not passed to the SDK under test.
type JobOptions struct {
	MaxAttempts       int     `json:"max_attempts,omitempty"`
	Priority          int     `json:"priority,omitempty"`
	AttemptTimeoutMs  int64   `json:"attempt_timeout_ms,omitempty"`
	TimeToLiveMs      int64   `json:"time_to_live_ms,omitempty"`
	RetentionMs       int64   `json:"retention_ms,omitempty"`
	FailedRetentionMs int64   `json:"failed_retention_ms,omitempty"`
	Backoff           Backoff `json:"backoff,omitzero"`
	// OnFinish names the function that is enqueued as a callback when the job has finished.
	OnFinish string `json:"on_finish,omitempty"`
}

// Backoff is the pause between the attempts of a job.
type Backoff struct {
	InitialMs  int64   `json:"initial_ms,omitempty"`
	MaximumMs  int64   `json:"maximum_ms,omitempty"`
	Multiplier float64 `json:"multiplier,omitempty"`
	Jitter     float64 `json:"jitter,omitempty"`
}
