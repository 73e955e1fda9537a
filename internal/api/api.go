// Package api implements the unary RPCs of the contract, independent of a transport. It
// validates requests, converts them for a Backend, and converts the results back. All
// borders (gRPC, HTTP, text adapter) share one Services:
//
//	s := api.New(dispatcher, api.Options{})
//	go s.Run(ctx)                                // follows changes of rights
//	resp, err := s.Call(ctx, "/reparto.v1.TaskService/Submit", credentials,
//		func(ctx context.Context) (any, error) { return s.Submit(ctx, req) })
//
// Large because the calls of the contract share the conversion of tasks, the limits and
// the errors.
package api

import (
	"context"
	"log/slog"
	"sync"
	"time"

	pb "reparto/gen/reparto/v1"
	"reparto/internal/api/admission"
	"reparto/internal/api/auth"
	"reparto/internal/api/textpeers"
	"reparto/internal/engine/dispatch"
	"reparto/internal/engine/payloads"
	"reparto/internal/engine/scheduler"
	"reparto/internal/wire/feature"
)

// Options configures Services. Only the first three fields are required.
type Options struct {
	// MaxMessage is the largest message that a border receives, in bytes. GetServerInfo
	// reports it.
	MaxMessage int
	// MaxEnqueueBytes limits the bytes of tasks in Enqueue calls that wait for the disk.
	// A call above the limit is refused, unless it is the only one.
	MaxEnqueueBytes int
	// TextPeersFor is the retention of the text-peer inventory.
	TextPeersFor time.Duration
	// Directory holds the principals and their rights. Default: callers are not
	// identified and may do everything.
	Directory *auth.Directory
	// LocalPrincipal is the principal of calls through Local.
	LocalPrincipal string
	// PrincipalLimits apply to each principal without limits of its own in the Directory.
	// Default for tasks in flight and their bytes: half of the backend's MaxQueuedTasks
	// and MaxBytes.
	PrincipalLimits admission.Limits
	// AddressLimits apply to each remote address. Default: none.
	AddressLimits admission.Limits
	// Checkpoint copies the store of durable tasks into a directory and returns its path.
	// Default: CreateCheckpoint is refused.
	Checkpoint func(context.Context) (directory string, err error)
	// Nodes returns the balancers that share the store. Default: none.
	Nodes func() []dispatch.NodeInfo
	// LinkError returns why no tasks can be exchanged with other balancers, or nil. Default:
	// nil.
	LinkError func() error
	// ClusterLoad returns the numbers of all these balancers, added up, with at most limit
	// functions after a name. Default: the numbers are those of the backend.
	ClusterLoad func(ctx context.Context, after string, limit int) dispatch.ClusterLoad
	// Features returns the features that all these balancers have. Default: feature.All.
	Features func() feature.Set
	// Payloads gives access to payloads and results in a blob store. Default: there is none.
	Payloads *payloads.Payloads
	// Scheduler configures the schedules. Its field Log is overwritten.
	Scheduler scheduler.Options
	// Settings returns the configuration in force. Default: none is reported.
	Settings func() []Setting
	// NoMethods refuses calls to the gRPC methods of workers.
	NoMethods bool
	// RememberMethods is how long calls to a method still wait for a worker after the last one
	// has left. Default: they are refused at once.
	RememberMethods time.Duration
	// Version is reported by GetServerInfo.
	Version string
	// Log receives warnings for operators, and a line per task at level debug. Default:
	// none.
	Log *slog.Logger
}

// Services implements AdminService and TaskService, except the streams. All methods may
// be called concurrently.
type Services struct {
	pb.UnimplementedTaskServiceServer
	pb.UnimplementedAdminServiceServer
	pb.UnimplementedPayloadServiceServer
	pb.UnimplementedScheduleServiceServer
	// Refusals counts refused calls and tasks.
	Refusals Refusals
	// Polls holds the calls that may wait for minutes, such as WaitTask.
	Polls Polls

	backend   Backend
	opt       Options
	limits    limits
	admission *admission.Admission
	scheduler *scheduler.Scheduler
	log       *taskLog
	text      *textpeers.Inventory
	enqueues  enqueues
	calls     sync.Pool     // not global, since a channel must stay in its bubble of testing/synctest
	copies    chan struct{} // holds a token for each result that is copied from the blob store
	scans     chan struct{} // holds a token for each watch that searches the store
	owners    sync.Mutex    // serializes calls of LimitOwners
}

// New returns the Services of a backend. With a Directory, the caller must also call Run.
func New(b Backend, o Options) *Services {
	if o.Log == nil {
		o.Log = slog.New(slog.DiscardHandler)
	}
	s := &Services{
		backend: b, opt: o, limits: limits{b.Limits()}, log: newTaskLog(o.Log), text: textpeers.New(o.TextPeersFor),
		scans: make(chan struct{}, maxScans), copies: make(chan struct{}, maxCopies),
		admission: admission.New(admission.Options{
			Directory: o.Directory, Principal: usual(o.PrincipalLimits, b.Limits()), Address: o.AddressLimits,
		}),
	}
	s.calls.New = newCall
	o.Scheduler.Log = o.Log
	s.scheduler = scheduler.New(b, s.scheduledTask, o.Scheduler)
	s.Refusals.log, s.Refusals.local = o.Log, o.LocalPrincipal
	s.limitOwners()
	return s
}

// Run ends open calls when their callers lose their rights, and passes changed limits of
// principals to the backend. It blocks until ctx ends; without a Directory it returns at
// once.
func (s *Services) Run(ctx context.Context) { s.admission.Run(ctx, s.limitOwners) }

// Admission returns the admission of calls, for HTTP pages that are not RPCs.
func (s *Services) Admission() *admission.Admission { return s.admission }

// MaxSizes returns the largest payload of a task and the largest message that a border
// should receive, in bytes.
func (s *Services) MaxSizes() (payload, message int) { return s.limits.MaxPayload, s.opt.MaxMessage }

// usual fills in the defaults of a principal's limits: half of the backend's limits.
func usual(l admission.Limits, all dispatch.Limits) admission.Limits {
	if l.TasksInFlight == 0 {
		l.TasksInFlight = all.MaxQueuedTasks / 2
	}
	if l.QueuedBytes == 0 {
		l.QueuedBytes = int64(all.MaxBytes / 2)
	}
	return l
}

// SetLimits replaces Options.PrincipalLimits and Options.AddressLimits. Open calls keep
// their old limits, except that a principal's limits on tasks in flight change at once.
// It does not block.
func (s *Services) SetLimits(principal, address admission.Limits) {
	s.admission.SetLimits(usual(principal, s.backend.Limits()), address)
	s.limitOwners()
}

// limitOwners passes each principal's limits on tasks in flight to the backend.
func (s *Services) limitOwners() {
	if s.opt.Directory == nil {
		return
	}
	bounds := func(l admission.Limits) dispatch.OwnerLimits {
		return dispatch.OwnerLimits{Tasks: l.TasksInFlight, Bytes: int(l.QueuedBytes)}
	}
	s.owners.Lock()
	defer s.owners.Unlock()
	usual, principals := s.admission.PrincipalLimits()
	named := make(map[string]dispatch.OwnerLimits, len(principals))
	for name, l := range principals {
		named[name] = bounds(l)
	}
	s.backend.LimitOwners(bounds(usual), named)
}
