// Package api implements the unary RPCs of the contract, independent of a transport. It
// validates requests, converts them for a Backend, and converts the results back. All
// borders (gRPC, HTTP, text adapter) share one Services:
//
//	s := api.New(dispatcher, api.Options{})
//	go s.Run(ctx)                                // follows changes of rights
//	resp, err := s.Call(ctx, "/reparto.v1.TaskService/Submit", credentials,
//		func(ctx context.Context) (any, error) { return s.Submit(ctx, req) })
package api

import (
	"cmp"
	"context"
	"sync"

	pb "reparto/gen/reparto/v1"
	"reparto/internal/api/admission"
	"reparto/internal/api/detect"
	"reparto/internal/api/textpeers"
	"reparto/internal/engine/dispatch"
	"reparto/internal/engine/output"
	"reparto/internal/engine/scheduler"
)

// Services is what a border serves: the four services of the contract, except the streams,
// and the admission of calls. All methods may be called concurrently.
type Services struct {
	*shared
	*Tasks
	*Admin
	*Schedules
	*Payloads

	backend Backend
	owners  sync.Mutex // serializes calls of LimitOwners
}

// shared is the state that all services use.
type shared struct {
	// Refusals counts refused calls and tasks.
	Refusals Refusals
	// Polls holds the calls that may wait for minutes, such as WaitTask.
	Polls Polls

	opt       Options
	limits    limits
	admission *admission.Admission
	log       *taskLog
	confirmer Confirmer
	monitor   *detect.Monitor // nil unless the backend is a detect.Balancer
}

// Tasks implements TaskService, except the streams, and the calls to methods of workers.
type Tasks struct {
	pb.UnimplementedTaskServiceServer
	*shared
	backend   TaskBackend
	blobs     *Payloads
	admin     *Admin
	seal      pageSeal
	enqueues  enqueues
	toHomes   enqueues      // the part with tasks for other balancers
	calls     sync.Pool     // not global, since a channel must stay in its bubble of testing/synctest
	scans     chan struct{} // holds a token for each watch that searches the store
	taskReads chan struct{} // holds a token for each reader of output that reads its task

	waitingReaders waitingReaders
	pipes          *output.Pipes
	relays         *output.Relays
	earlyBudget    *earlyBudget
}

// Admin implements AdminService.
type Admin struct {
	pb.UnimplementedAdminServiceServer
	*shared
	backend AdminBackend
	text    *textpeers.Inventory
}

// Schedules implements ScheduleService.
type Schedules struct {
	pb.UnimplementedScheduleServiceServer
	*shared
	scheduler *scheduler.Scheduler
}

// Payloads implements PayloadService, and checks the uploads that tasks refer to.
type Payloads struct {
	pb.UnimplementedPayloadServiceServer
	*shared
	backend TaskBackend
	copies  chan struct{} // holds a token for each result that is copied from the blob store
}

// New returns the Services of a backend. With a Directory, the caller must also call Run.
func New(b Backend, o Options) *Services {
	l := b.Limits()
	o = o.withDefaults(l)
	all := &shared{
		opt: o, limits: limits{l}, log: newTaskLog(o.Log), confirmer: b,
		admission: admission.New(admission.Options{Directory: o.Directory, Principal: usual(o.PrincipalLimits, l), Address: o.AddressLimits}),
	}
	all.Refusals.log, all.Refusals.local = o.Log, o.LocalPrincipal
	s := &Services{
		shared: all, backend: b,
		Admin:     &Admin{shared: all, backend: b, text: textpeers.New(o.TextPeersFor)},
		Schedules: &Schedules{shared: all},
		Payloads:  &Payloads{shared: all, backend: b, copies: make(chan struct{}, maxCopies)},
	}
	s.Tasks = &Tasks{shared: all, backend: b, blobs: s.Payloads, admin: s.Admin, calls: sync.Pool{New: newCall}, scans: make(chan struct{}, maxScans)}
	s.Tasks.taskReads = make(chan struct{}, maxTaskReads)
	s.Tasks.seal.store = b
	s.Tasks.pipes = cmp.Or(o.Pipes, output.NewPipes(o.Account))
	s.Tasks.relays, s.Tasks.earlyBudget = output.NewRelays(o.Account), &earlyBudget{account: o.Account}
	s.scheduler = scheduler.New(b, s.scheduledTask, o.Scheduler)
	s.openMonitor()
	s.serveOthers()
	s.limitOwners()
	return s
}

// Backend returns the backend, for the streams of a border.
func (s *Services) Backend() Backend { return s.backend }

// Options returns the options of New, with their defaults.
func (s *Services) Options() Options { return s.opt }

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
// The limit on connections per address does not change. It does not block.
func (s *Services) SetLimits(principal, address admission.Limits) {
	address.Connections = s.opt.AddressLimits.Connections
	s.admission.SetLimits(usual(principal, s.backend.Limits()), address)
	s.limitOwners()
}

// limitOwners passes each principal's limits on tasks in flight to the backend.
func (s *Services) limitOwners() {
	if s.opt.Directory == nil {
		return
	}
	derived := usual(admission.Limits{}, s.backend.Limits()).QueuedBytes // it stands for memory, which copies of results don't take
	bounds := func(l admission.Limits) dispatch.OwnerLimits {
		return dispatch.OwnerLimits{Tasks: l.TasksInFlight, Bytes: int(l.QueuedBytes), Soft: l.QueuedBytes == derived}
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
