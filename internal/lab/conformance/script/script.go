// Package script has the JSON messages between the exam's runner and a driver.
// docs/internals/sdk-drivers.md describes their fields.
package script

// MaxLine is the size limit of a message, in bytes.
const MaxLine = 16 << 20

// The functions that have a retry policy: for the error ExamBusy, and for every error.
const (
	RetryBusy = "exam.retry-busy"
	RetryAll  = "exam.retry-all"
)

// Op is an operation, from the runner to the driver.
type Op struct {
	Op string `json:"op"`
	ID string `json:"id,omitempty"`
	Connection
	Worker
	Call
	Task string `json:"task,omitempty"`
}

// Connection has the fields that start and connect share.
type Connection struct {
	Balancer  string `json:"balancer,omitempty"`
	TokenFile string `json:"token_file,omitempty"`
	CAFile    string `json:"ca_file,omitempty"`
	CertFile  string `json:"cert_file,omitempty"`
	KeyFile   string `json:"key_file,omitempty"`
}

// Worker has the other fields of start.
type Worker struct {
	Functions      []string `json:"functions,omitempty"`
	Slots          int      `json:"slots,omitempty"`
	Prefetch       int      `json:"prefetch,omitempty"`
	DrainTimeoutMs int64    `json:"drain_timeout_ms,omitempty"`
	StallTimeoutMs int64    `json:"stall_timeout_ms,omitempty"`
}

// Call has the fields of the operations of a client.
type Call struct {
	Number      int               `json:"call,omitempty"`
	Function    string            `json:"function,omitempty"`
	Payload     string            `json:"payload,omitempty"`
	Metadata    map[string]string `json:"metadata,omitempty"`
	TimeoutMs   int64             `json:"timeout_ms,omitempty"`
	DelayMs     int64             `json:"delay_ms,omitempty"`
	Priority    int               `json:"priority,omitempty"`
	MaxAttempts int               `json:"max_attempts,omitempty"`
	Idempotent  bool              `json:"idempotent,omitempty"`
	Steps       int               `json:"steps,omitempty"`
	After       string            `json:"after,omitempty"`
	Kinds       []string          `json:"kinds,omitempty"`
	Follow      bool              `json:"follow,omitempty"`
	Manual      bool              `json:"manual,omitempty"`
	Unique      string            `json:"unique,omitempty"`
	Reason      string            `json:"reason,omitempty"`
	Signal      string            `json:"signal,omitempty"`
	SignalID    string            `json:"signal_id,omitempty"`
	From        string            `json:"from,omitempty"`

	Repeat       []string `json:"repeat,omitempty"`
	RepeatFailed bool     `json:"repeat_failed,omitempty"`
	DropSignal   bool     `json:"drop_signal,omitempty"`
	DryRun       bool     `json:"dry_run,omitempty"`

	// MaxRunning is the limit that update_limits and set_limits name.
	MaxRunning int `json:"max_running,omitempty"`

	// AfterPiece is what the loop of stream does after its first piece: "leave", "stall", or empty to go on.
	AfterPiece string `json:"after_piece,omitempty"`

	// Only enqueue_job has these.
	Definition JobOptions `json:"definition,omitzero"`
	Options    JobOptions `json:"options,omitzero"`
}

// Action is a task's payload: what the handler does.
type Action struct {
	Do      string `json:"do"`
	Value   string `json:"value,omitempty"`
	N       int    `json:"n,omitempty"`
	Reason  string `json:"reason,omitempty"`
	Message string `json:"message,omitempty"`
	AfterMs int64  `json:"after_ms,omitempty"`
	File    string `json:"file,omitempty"`
	Size    int    `json:"size,omitempty"`
	Hang    bool   `json:"hang,omitempty"`
	// Calls are those of the action run, or of a step. Only they have the fields below.
	Calls      []Action `json:"calls,omitempty"`
	Name       string   `json:"name,omitempty"`
	Swallow    bool     `json:"swallow,omitempty"`
	Catch      bool     `json:"catch,omitempty"`
	TimeoutMs  int64    `json:"timeout_ms,omitempty"`
	Attempts   int      `json:"attempts,omitempty"`
	BackoffMs  int64    `json:"backoff_ms,omitempty"`
	Signal     string   `json:"signal,omitempty"`
	Signals    []string `json:"signals,omitempty"`
	OmitResult bool     `json:"omit_result,omitempty"`
	Manual     bool     `json:"manual,omitempty"`
	JSON       bool     `json:"json,omitempty"`
	// Only the calls of the action handler have the fields below.
	Else     []Action `json:"else,omitempty"`
	Then     []Action `json:"then,omitempty"`
	Collect  bool     `json:"collect,omitempty"`
	Status   int      `json:"status,omitempty"`
	Error    string   `json:"error,omitempty"`
	Decision *bool    `json:"decision,omitempty"`
	Key      bool     `json:"key,omitempty"`
}

// Event is a report from the driver to the runner.
type Event struct {
	Ev            string            `json:"ev"`
	SDK           string            `json:"sdk,omitempty"`
	Features      []string          `json:"features,omitempty"`
	Skips         map[string]string `json:"skips,omitempty"`
	Task          string            `json:"task,omitempty"`
	Attempt       int               `json:"attempt,omitempty"`
	Cause         string            `json:"cause,omitempty"`
	Error         string            `json:"error,omitempty"`
	Call          int               `json:"call,omitempty"`
	Result        string            `json:"result,omitempty"`
	Kind          string            `json:"kind,omitempty"`
	Code          int               `json:"code,omitempty"`
	Reason        string            `json:"reason,omitempty"`
	Message       string            `json:"message,omitempty"`
	RetryAfterMs  float64           `json:"retry_after_ms,omitempty"`
	N             float64           `json:"n,omitempty"`
	Position      string            `json:"position,omitempty"`
	Text          string            `json:"text,omitempty"`
	Restarted     bool              `json:"restarted,omitempty"`
	Skipped       int               `json:"skipped,omitempty"`
	Step          string            `json:"step,omitempty"`
	RestartedStep string            `json:"restarted_step,omitempty"`
}
