package script

// JobOptions are the options of a job's definition, or of one call. A zero field is not passed to the SDK.
type JobOptions struct {
	MaxAttempts       int     `json:"max_attempts,omitempty"`
	Priority          int     `json:"priority,omitempty"`
	AttemptTimeoutMs  int64   `json:"attempt_timeout_ms,omitempty"`
	TimeToLiveMs      int64   `json:"time_to_live_ms,omitempty"`
	RetentionMs       int64   `json:"retention_ms,omitempty"`
	FailedRetentionMs int64   `json:"failed_retention_ms,omitempty"`
	Backoff           Backoff `json:"backoff,omitzero"`
	// OnFinish is the function of the callback.
	OnFinish string `json:"on_finish,omitempty"`
}

// Backoff is the pause between the attempts of a job.
type Backoff struct {
	InitialMs  int64   `json:"initial_ms,omitempty"`
	MaximumMs  int64   `json:"maximum_ms,omitempty"`
	Multiplier float64 `json:"multiplier,omitempty"`
	Jitter     float64 `json:"jitter,omitempty"`
}
