package api

import (
	"context"
	"errors"
	"strings"

	"google.golang.org/grpc/peer"
	"google.golang.org/grpc/status"

	pb "reparto/gen/reparto/v1"
	"reparto/internal/api/admission"
	"reparto/internal/api/auth"
)

// rightTo maps each method to the right that it requires. Methods not listed require the
// right to administer.
var rightTo = map[string]admission.Right{
	pb.TaskService_Submit_FullMethodName:         admission.Submit,
	pb.TaskService_SubmitStream_FullMethodName:   admission.Submit,
	pb.TaskService_Enqueue_FullMethodName:        admission.Submit,
	pb.TaskService_EnqueueStream_FullMethodName:  admission.Submit,
	pb.TaskService_RunTask_FullMethodName:        admission.Submit,
	pb.TaskService_WatchTasks_FullMethodName:     admission.Read,
	pb.TaskService_GetTask_FullMethodName:        admission.Read,
	pb.TaskService_WaitTask_FullMethodName:       admission.Read,
	pb.TaskService_ListTasks_FullMethodName:      admission.Read,
	pb.TaskService_ExplainTask_FullMethodName:    admission.Read,
	pb.TaskService_CancelTask_FullMethodName:     admission.Manage,
	pb.TaskService_RetryTask_FullMethodName:      admission.Manage,
	pb.TaskService_CancelTasks_FullMethodName:    admission.Manage,
	pb.TaskService_DeleteTasks_FullMethodName:    admission.Manage,
	pb.TaskService_RetryTasks_FullMethodName:     admission.Manage,
	pb.WorkerService_Work_FullMethodName:         admission.Work,
	pb.AdminService_ListWorkers_FullMethodName:   admission.Observe,
	pb.AdminService_ListFunctions_FullMethodName: admission.Observe,
	pb.AdminService_ListNodes_FullMethodName:     admission.Observe,
	pb.AdminService_ListTextPeers_FullMethodName: admission.Observe,
	pb.AdminService_GetSettings_FullMethodName:   admission.Observe,
	pb.AdminService_GetServerInfo_FullMethodName: admission.Anybody,

	pb.TaskService_ListFailureReasons_FullMethodName: admission.Read,

	AnyMethod: admission.Submit,

	pb.AdminService_GetFunctionLimits_FullMethodName: admission.Observe,
	pb.AdminService_ListKeys_FullMethodName:          admission.Observe,

	pb.AdminService_ReportTextPeers_FullMethodName: admission.Adapt,

	pb.PayloadService_PrepareUpload_FullMethodName:   admission.Anybody, // the right depends on the function
	pb.PayloadService_CompleteUpload_FullMethodName:  admission.Anybody,
	pb.PayloadService_PrepareDownload_FullMethodName: admission.Read,

	pb.ScheduleService_PutSchedule_FullMethodName:      admission.Schedule,
	pb.ScheduleService_DeleteSchedule_FullMethodName:   admission.Schedule,
	pb.ScheduleService_PauseSchedule_FullMethodName:    admission.Schedule,
	pb.ScheduleService_ResumeSchedule_FullMethodName:   admission.Schedule,
	pb.ScheduleService_TriggerSchedule_FullMethodName:  admission.Schedule,
	pb.ScheduleService_BackfillSchedule_FullMethodName: admission.Schedule,
	pb.ScheduleService_GetSchedule_FullMethodName:      admission.ReadSchedules,
	pb.ScheduleService_ListSchedules_FullMethodName:    admission.ReadSchedules,
	pb.ScheduleService_PreviewSchedule_FullMethodName:  admission.ReadSchedules,

	"/grpc.reflection.v1.ServerReflection/ServerReflectionInfo":      admission.Anybody,
	"/grpc.reflection.v1alpha.ServerReflection/ServerReflectionInfo": admission.Anybody,
}

// lasting are the unary methods that may take minutes.
var lasting = map[string]bool{
	AnyMethod: true,

	pb.TaskService_Submit_FullMethodName: true, pb.TaskService_RunTask_FullMethodName: true, pb.TaskService_WaitTask_FullMethodName: true,
}

// public reports whether a method needs no credentials: load balancers and orchestrators
// check the health anonymously.
func public(method string) bool { return strings.HasPrefix(method, "/grpc.health.v1.Health/") }

// Admit admits a call to a method, given by its full gRPC name. The caller's address is
// taken from the context's peer.Peer. After success, call caller.Leave when the call
// ends.
func (s *Services) Admit(ctx context.Context, method string, credentials auth.Credentials, stream bool) (context.Context, *admission.Caller, error) {
	ctx, caller, err := s.admission.Admit(ctx, admission.Request{
		Credentials: credentials, Remote: remote(ctx), Right: rightTo[method], Public: public(method),
		// An EnqueueStream only replaces unary calls, so it must not displace other streams.
		Stream:  stream && method != pb.TaskService_EnqueueStream_FullMethodName,
		Lasting: stream || lasting[method],
	})
	if err = Refuse(err); err != nil {
		if _, refused := errors.AsType[*refusal](err); !refused { // the call has ended meanwhile
			err = status.FromContextError(err).Err()
		}
	}
	return ctx, caller, err
}

// remote returns the address of a call's peer.
func remote(ctx context.Context) string {
	if p, ok := peer.FromContext(ctx); ok {
		return p.Addr.String()
	}
	return ""
}

// Open reports whether all calls are admitted without checks. Call then only runs the
// handler and counts refusals.
func (s *Services) Open() bool { return s.admission.Open() }

// Call runs a unary call if Admit admits it. If the caller loses its right meanwhile, the
// call ends with that refusal.
func (s *Services) Call(
	ctx context.Context, method string, credentials auth.Credentials, run func(context.Context) (any, error),
) (any, error) {
	admitted, caller, err := s.Admit(ctx, method, credentials, false)
	if err != nil {
		return nil, s.Refusals.Call(admitted, err)
	}
	defer caller.Leave()
	resp, err := run(admitted)
	if lost := caller.Err(); lost != nil {
		resp, err = nil, Refuse(lost)
	}
	return resp, s.Refusals.Call(admitted, err)
}
