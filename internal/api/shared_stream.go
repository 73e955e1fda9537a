package api

import (
	"context"
	"errors"
	"slices"
	"time"

	"google.golang.org/grpc/metadata"
	"google.golang.org/grpc/status"
	"google.golang.org/protobuf/proto"

	pb "reparto/gen/reparto/v1"
	"reparto/internal/api/admission"
	"reparto/internal/api/auth"
	"reparto/internal/core/task"
	"reparto/internal/wire/method"
)

// ErrNeedsPlainCall answers a call that would not be the same on a SharedStream. It is no refusal: the client makes the
// call again as a plain one.
var ErrNeedsPlainCall = errors.New("the call needs a gRPC call of its own")

const authorization = "authorization"

// SharedStream converts the calls of unary methods that arrive as tasks of one SubmitStream; see StreamTask.method_call.
type SharedStream struct {
	tasks  *Tasks
	caller *admission.Caller
	// own is the stream's metadata. inherited is the part that each call gets, without the balancer's token.
	own, inherited metadata.MD
}

// NewSharedStream returns the SharedStream of an admitted stream with this context.
func (s *Tasks) NewSharedStream(ctx context.Context) *SharedStream {
	caller := admission.From(ctx)
	own, _ := metadata.FromIncomingContext(ctx)
	inherited := HeadersWithoutToken(caller, method.SharedByCalls(own))
	return &SharedStream{tasks: s, caller: caller, own: own, inherited: inherited}
}

// Check does for a call what CheckMethod and CallMethod do before they submit it, and writes its task to t. It does not
// block. The error is ErrNeedsPlainCall, or one for the peer.
func (s *SharedStream) Check(t *task.Task, now time.Time, f *pb.StreamTask) error {
	if hasTaskOptions(f) {
		return Invalid("tasks", "has a method_call with the options of a task; give them as metadata, such as reparto-key")
	}
	call := MethodCall{Method: f.GetFunction(), Request: f.GetPayload()}
	md, isSame := s.metadataOf(method.DecodeCall(f.GetMetadata()))
	if !isSame || !s.isUnary(call.Method) {
		return ErrNeedsPlainCall
	}
	call.Metadata = md
	at := methodTimes{now: now}
	if f.GetTimeoutMs() > 0 {
		at.end = now.Add(Millis(f.GetTimeoutMs()))
	}
	linger, err := s.tasks.methodTask(t, s.caller, &call, at)
	if linger > 0 { // a cluster stores such a call, which takes time
		return ErrNeedsPlainCall
	}
	return err
}

// hasTaskOptions reports whether a method_call has a field that only ordinary tasks may have.
func hasTaskOptions(f *pb.StreamTask) bool {
	hasText := f.OptionalText != nil || f.GetTaskId()+f.GetKey() != ""
	hasTimes := f.GetTimeoutMs() < 0 || f.GetAttemptTimeoutMs() != 0 || f.GetLingerMs() != 0
	hasOrder := f.GetMaxAttempts() != 0 || f.GetPriority() != 0 || f.GetFailFast()
	return hasText || hasTimes || hasOrder
}

// isUnary reports whether CheckMethod would accept a method at once, and not relay it. The answer is false for a caller
// without the right, so that it does not reveal which methods exist.
func (s *SharedStream) isUnary(name string) bool {
	if _, isMethod := method.Service(name); !isMethod || s.caller.MaySubmit(name) != nil {
		return false
	}
	info, isKnown := s.tasks.FindMethod(name)
	return isKnown && (info.Offered || !s.tasks.IsRelayed(name))
}

// metadataOf returns the metadata that a plain call on the stream's connection would have had, given the call's own
// part. isSame is false if that is uncertain, or if the plain call might have had another principal.
func (s *SharedStream) metadataOf(ofCall metadata.MD) (_ metadata.MD, isSame bool) {
	if len(s.inherited[authorization]) > 0 { // the service's token may expire long before the stream ends
		return nil, false
	}
	if len(ofCall) == 0 {
		return s.inherited, true
	}
	token := auth.TokenOf(
		slices.Concat(s.own[auth.Header], ofCall[auth.Header]), slices.Concat(s.own[authorization], ofCall[authorization]))
	isIdentified := s.caller.Rights() != nil
	if isIdentified && token != auth.TokenOf(s.own[auth.Header], s.own[authorization]) {
		return nil, false
	}
	for name, values := range s.inherited {
		if len(ofCall[name]) > 0 { // a proxy may have replaced the call's value, or kept it
			return nil, false
		}
		ofCall[name] = values
	}
	return ofCall, true
}

// fillMethodCall completes the outcome of a method_call, for which a.Err is final.
func fillMethodCall(to *pb.StreamOutcome, a *Answer) {
	err := a.Err
	if err == nil {
		to.Metadata = method.OfResponse(a.Outcome.Metadata)
		if a.Outcome.Failure == nil {
			to.Result = a.Outcome.Result
			return
		}
		err = methodError(a.Outcome.Failure)
	}
	to.Status, _ = proto.Marshal(status.Convert(err).Proto()) // messages are valid UTF-8
}
