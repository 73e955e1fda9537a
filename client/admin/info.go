package admin

import (
	"time"

	pb "reparto/gen/reparto/v1"
)

// Worker is a connected worker. The JSON names of this type and of those below are the
// API's.
type Worker struct {
	ID        string `json:"worker_id"`
	SessionID string `json:"session_id"`
	// Address is the address that the worker connects from.
	Address   string   `json:"address"`
	Functions []string `json:"functions"`
	Slots     int      `json:"slots"`
	// FreeSlots is how many Slots have no assignment.
	FreeSlots int               `json:"free_slots"`
	Labels    map[string]string `json:"labels"`
	Build     string            `json:"build"`
	// Draining is true if the worker gets no more tasks.
	Draining bool `json:"draining"`
	// Paused is true if the worker takes no tasks for now, as while its HTTP server is not ready.
	Paused bool `json:"paused"`
	// Connected is how long the worker has been connected.
	Connected time.Duration `json:"connected_for"`
	// LastHeard is the time since the worker's last message.
	LastHeard time.Duration `json:"last_heard_ago"`
	// Done is how many outcomes the worker has sent since it connected.
	Done int64 `json:"tasks_done"`
	// Running has the first 100 tasks that the worker runs, oldest first.
	Running []Assignment `json:"running"`
	// MaxPayload is the largest payload that the worker accepts, in bytes; 0: the
	// balancer's limit.
	MaxPayload int64 `json:"max_payload_bytes"`
	// StuckSlots is how many Slots are occupied by handlers that have not returned a second
	// after their cancellation.
	StuckSlots int `json:"stuck_slots"`
	// IdleForStore is how long the Slots together have waited for the store since the worker connected;
	// 0 if the worker prefetches, or does not say.
	IdleForStore time.Duration `json:"idle_for_store,omitempty"`
	// Node is the balancer that the worker is connected to; empty except in a ClusterView.
	Node string `json:"node,omitempty"`
	// Failed is how many attempts the worker has failed since it connected, including the timeouts that count
	// against it.
	Failed int64 `json:"tasks_failed"`
	// Failing lists the functions for which five tasks in a row have failed at the worker while other workers have
	// succeeded, the latest within a minute.
	Failing []string `json:"failing_functions"`
	// HeldSlots is how many Slots get no task of some function for up to 10 s, because its tasks keep failing there.
	HeldSlots int `json:"held_slots"`
	// Recent says how the worker does with up to 20 of its functions: the worst first, then the busiest. It leaves out
	// those without recent tasks or trouble.
	Recent []WorkerFigures `json:"recent"`
}

// Assignment is a task that a worker holds.
type Assignment struct {
	TaskID   string        `json:"task_id"`
	Function string        `json:"function"`
	Attempt  int           `json:"attempt"`
	Running  time.Duration `json:"running_for"`
	// Cancelled is true if no client waits for the task any more but the worker still
	// runs it.
	Cancelled bool `json:"cancelled"`
	// Percent and Message are the worker's last progress report; 0 and empty if there is
	// none.
	Percent float64 `json:"progress_percent"`
	Message string  `json:"progress_message"`
}

// Function is a named kind of work that has a worker, a task or limits.
type Function struct {
	Name string `json:"name"`
	// Workers is how many workers offer the function, including draining ones. FreeSlots
	// is their total; their other functions use the same slots.
	Workers     int   `json:"workers"`
	FreeSlots   int   `json:"free_slots"`
	Queued      int64 `json:"queued"`
	QueuedBytes int64 `json:"queued_bytes"`
	Running     int64 `json:"running"`
	// Scheduled is how many tasks wait for their RunAt or for their backoff.
	Scheduled int64 `json:"scheduled"`
	// OldestAge is how long the oldest queued task has waited; 0 if none is queued.
	OldestAge time.Duration `json:"oldest_age"`
	// The rates are in tasks per second, averaged over the last minute.
	SubmittedRate float64 `json:"submitted_per_second"`
	FinishedRate  float64 `json:"finished_per_second"`
	// The counts start when the balancer starts, and again when the function has neither
	// a worker nor a task.
	Submitted int64 `json:"submitted"`
	Succeeded int64 `json:"succeeded"`
	Failed    int64 `json:"failed"`
	Cancelled int64 `json:"cancelled"`
	Expired   int64 `json:"expired"`
	// Retried is how many times a task was assigned again. Lost is how many attempts were
	// lost with their worker.
	Retried int64 `json:"retried"`
	// Paused is true if the balancer assigns no tasks of the function; see Admin.Pause.
	Paused bool `json:"paused"`
	// DispatchLatency is the time from when a task could first run to its assignment;
	// RunTime is the time from its assignment to its outcome. Both cover the last minute.
	DispatchLatency Latency `json:"dispatch_latency"`
	RunTime         Latency `json:"run_time"`
	Lost            int64   `json:"lost"`
	// Limits is nil if the function has none. Keys is how many keys are in use, and Limited
	// how many queued tasks wait for a limit.
	Limits  *FunctionLimits `json:"limits"`
	Keys    int64           `json:"keys"`
	Limited int64           `json:"limited"`
	// Calls has the outcomes of its submitted tasks.
	Calls CallRates `json:"calls"`
}

// Latency summarizes Count durations; it is zero if there were none. The quantiles may be
// up to 10 % too high.
type Latency struct {
	Count int64         `json:"count"`
	P50   time.Duration `json:"p50"`
	P99   time.Duration `json:"p99"`
}

// Server describes a balancer.
type Server struct {
	Version   string `json:"version"`
	GoVersion string `json:"go_version"`
	// ContractVersions are the versions of the contract that the balancer serves, such as
	// "reparto.v1".
	ContractVersions []string `json:"contract_versions"`
	// Features are the names of the releases whose contract the balancer and all that share its store
	// know, such as "0.12".
	Features []string `json:"features"`
	// ID identifies one run of the balancer; it changes when the balancer restarts.
	ID       string        `json:"server_id"`
	Uptime   time.Duration `json:"uptime"`
	Draining bool          `json:"draining"`
	// Workers is how many workers are connected.
	Workers   int64 `json:"workers"`
	Queued    int64 `json:"queued"`
	Scheduled int64 `json:"scheduled"`
	Running   int64 `json:"running"`
	// Bytes is the total size of all waiting and running tasks.
	Bytes  int64  `json:"bytes"`
	Limits Limits `json:"limits"`
	// Store describes where durable tasks are stored, such as "file:reparto-data".
	Store string `json:"store"`
	// StoreError is why the balancer can't write to the store; empty if it can.
	StoreError string `json:"store_error"`
	// Time is the balancer's clock when it answered.
	Time time.Time `json:"time"`
}

// Limits are the limits that a balancer enforces.
type Limits struct {
	MaxPayload     int64 `json:"max_payload_bytes"`
	MaxMessage     int64 `json:"max_message_bytes"`
	MaxQueuedTasks int64 `json:"max_queued_tasks"`
	// MaxBytes limits the total size of all waiting and running tasks.
	MaxBytes               int64         `json:"max_bytes"`
	MaxFunctionQueuedTasks int64         `json:"max_function_queued_tasks"`
	MaxFunctionQueuedBytes int64         `json:"max_function_queued_bytes"`
	DefaultTimeout         time.Duration `json:"default_timeout"`
	MaxTimeout             time.Duration `json:"max_timeout"`
	HeartbeatInterval      time.Duration `json:"heartbeat_interval"`
	// ReconnectWindow is how long a worker may take to reconnect after its stream broke.
	ReconnectWindow time.Duration `json:"reconnect_window"`
}

func workerOf(w *pb.Worker) Worker {
	to := Worker{
		ID: w.GetWorkerId(), SessionID: w.GetSessionId(), Address: w.GetAddress(), Functions: w.GetFunctions(),
		Slots: int(w.GetSlots()), FreeSlots: int(w.GetFreeSlots()), Labels: w.GetLabels(), Build: w.GetBuild(), Draining: w.GetDraining(),
		Paused:     w.GetPaused(),
		StuckSlots: int(w.GetStuckSlots()), IdleForStore: w.GetIdleForStore().AsDuration(), Node: w.GetNode(),
		Connected: w.GetConnectedFor().AsDuration(), LastHeard: w.GetLastHeardAgo().AsDuration(), Done: w.GetTasksDone(),
		MaxPayload: w.GetMaxPayloadBytes(),
		Failed:     w.GetTasksFailed(), Failing: w.GetFailingFunctions(), HeldSlots: int(w.GetHeldSlots()),
	}
	for _, r := range w.GetRunning() {
		to.Running = append(to.Running, Assignment{
			TaskID: r.GetTaskId(), Function: r.GetFunction(), Attempt: int(r.GetAttempt()), Running: r.GetRunningFor().AsDuration(),
			Cancelled: r.GetCancelled(), Percent: r.GetProgressPercent(), Message: r.GetProgressMessage(),
		})
	}
	for _, figures := range w.GetRecent() {
		to.Recent = append(to.Recent, workerFiguresOf(figures))
	}
	return to
}

func functionOf(f *pb.Function) Function {
	var limits *FunctionLimits
	if f.GetLimits() != nil {
		limits = new(functionLimitsOf(f.GetLimits()))
	}
	return Function{
		Name: f.GetName(), Workers: int(f.GetWorkers()), FreeSlots: int(f.GetFreeSlots()), Queued: f.GetQueued(),
		QueuedBytes: f.GetQueuedBytes(), Running: f.GetRunning(), Scheduled: f.GetScheduled(), OldestAge: f.GetOldestAge().AsDuration(),
		SubmittedRate: f.GetSubmittedPerSecond(), FinishedRate: f.GetFinishedPerSecond(), Submitted: f.GetSubmitted(),
		Succeeded: f.GetSucceeded(), Failed: f.GetFailed(), Cancelled: f.GetCancelled(), Expired: f.GetExpired(),
		Retried: f.GetRetried(), Lost: f.GetLost(), Paused: f.GetPaused(),
		Limits: limits, Keys: f.GetKeys(), Limited: f.GetLimited(), Calls: callRatesOf(f.GetCalls()),
		DispatchLatency: latencyOf(f.GetDispatchLatency()), RunTime: latencyOf(f.GetRunTime()),
	}
}

func latencyOf(l *pb.Latency) Latency {
	return Latency{Count: l.GetCount(), P50: l.GetP50().AsDuration(), P99: l.GetP99().AsDuration()}
}

func serverOf(s *pb.GetServerInfoResponse) Server {
	l := s.GetLimits()
	to := Server{
		Version: s.GetVersion(), GoVersion: s.GetGoVersion(), Features: s.GetFeatures(), ContractVersions: s.GetContractVersions(),
		ID: s.GetServerId(), Uptime: s.GetUptime().AsDuration(), Draining: s.GetDraining(),
		Workers: s.GetWorkers(), Queued: s.GetQueued(), Scheduled: s.GetScheduled(), Running: s.GetRunning(), Bytes: s.GetBytes(),
		Limits: Limits{
			MaxPayload: l.GetMaxPayloadBytes(), MaxMessage: l.GetMaxMessageBytes(), MaxQueuedTasks: l.GetMaxQueuedTasks(), MaxBytes: l.GetMaxBytes(),
			MaxFunctionQueuedTasks: l.GetMaxFunctionQueuedTasks(), MaxFunctionQueuedBytes: l.GetMaxFunctionQueuedBytes(),
			DefaultTimeout: l.GetDefaultTimeout().AsDuration(), MaxTimeout: l.GetMaxTimeout().AsDuration(),
			HeartbeatInterval: l.GetHeartbeatInterval().AsDuration(), ReconnectWindow: l.GetReconnectWindow().AsDuration(),
		},
		Store: s.GetStore(), StoreError: s.GetStoreError(),
	}
	if s.GetTime() != nil {
		to.Time = s.GetTime().AsTime()
	}
	return to
}
