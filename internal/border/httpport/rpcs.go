package httpport

import (
	"context"
	"net/http"
	"strings"

	"connectrpc.com/connect/v2"
	"connectrpc.com/connect/v2/connecthttp"
	"google.golang.org/grpc"
	"google.golang.org/grpc/status"
	"google.golang.org/protobuf/proto"
	"google.golang.org/protobuf/reflect/protoreflect"
	"google.golang.org/protobuf/reflect/protoregistry"
	"google.golang.org/protobuf/types/descriptorpb"

	pb "reparto/gen/reparto/v1"
)

// services are the services of clients and operators. Workers need gRPC.
var services = []*grpc.ServiceDesc{&pb.TaskService_ServiceDesc, &pb.PayloadService_ServiceDesc, &pb.AdminService_ServiceDesc, &pb.ScheduleService_ServiceDesc}

// compressFrom is the size from which responses are compressed, in bytes. Compression of
// smaller ones costs more than it saves.
const compressFrom = 1024

// addRPCs serves every unary RPC by Connect, gRPC-Web and gRPC.
func (b *Border) addRPCs() {
	b.addStreams()
	for _, s := range services {
		for _, m := range s.Methods {
			b.addUnary(protoreflect.FullName(s.ServiceName), m.MethodName)
		}
	}
}

func (b *Border) addUnary(service protoreflect.FullName, name string) {
	method, err := protoregistry.GlobalFiles.FindDescriptorByName(service.Append(protoreflect.Name(name)))
	if err != nil {
		panic(err) // the package of the service has registered it
	}
	request, err := protoregistry.GlobalTypes.FindMessageByName(method.(protoreflect.MethodDescriptor).Input().FullName())
	if err != nil {
		panic(err)
	}
	level := connect.IdempotencyUnknown
	if method.Options().(*descriptorpb.MethodOptions).GetIdempotencyLevel() == descriptorpb.MethodOptions_NO_SIDE_EFFECTS {
		level = connect.IdempotencyNoSideEffects // allows GET
	}
	procedure := "/" + string(service) + "/" + name
	handle := func(ctx context.Context, _ connect.Spec, stream connect.ServerStream) error {
		req := request.New().Interface()
		if err := receiveUnary(ctx, stream, req); err != nil {
			return err
		}
		addTrace(req, requestOf(ctx).Header.Get("Traceparent"))
		resp, err := b.run(ctx, procedure, req)
		if err != nil {
			return err
		}
		return stream.Send(resp)
	}
	check := checkCall(request.Descriptor())
	if level != connect.IdempotencyNoSideEffects {
		check = refusingDryRun(check)
	}
	b.addHandler(connect.Spec{Procedure: procedure, IdempotencyLevel: level}, check, handle)
}

// receiveUnary is receiveRequest for a unary RPC, which must not run if it has ended while its request was read.
func receiveUnary(ctx context.Context, stream connect.ServerStream, req any) error {
	if err := receiveRequest(stream, req); err != nil {
		return err
	}
	return status.FromContextError(ctx.Err()).Err()
}

// addTrace puts the trace of a request into the metadata of its tasks, unless they have their
// own.
func addTrace(req proto.Message, parent string) {
	if parent == "" {
		return
	}
	add := func(metadata *map[string]string) {
		if *metadata == nil {
			*metadata = map[string]string{}
		}
		if (*metadata)["traceparent"] == "" {
			(*metadata)["traceparent"] = parent
		}
	}
	switch req := req.(type) {
	case *pb.SubmitRequest:
		add(&req.Metadata)
	case *pb.RunTaskRequest:
		if req.Task != nil {
			add(&req.Task.Metadata)
		}
	case *pb.EnqueueRequest:
		for _, t := range req.Tasks {
			add(&t.Metadata)
		}
	}
}

// addStreams serves the streams that a browser can read: those with one request.
func (b *Border) addStreams() {
	addStream(b, pb.TaskService_WatchTasks_FullMethodName, b.watch)
	addStream(b, pb.TaskService_ReadOutput_FullMethodName, b.readOutput)
	addStream(b, pb.TaskService_StreamCall_FullMethodName, b.streamCall)
}

func addStream[Request proto.Message, Response any](
	b *Border, procedure string, run func(context.Context, Request, func(*Response) error) error,
) {
	var none Request
	kind := none.ProtoReflect().Type()
	handle := func(ctx context.Context, _ connect.Spec, stream connect.ServerStream) error {
		req := kind.New().Interface().(Request)
		if err := receiveRequest(stream, req); err != nil {
			return err
		}
		current := requestOf(ctx)
		return run(ctx, req, func(m *Response) error {
			current.w.extend()
			return stream.Send(m)
		})
	}
	b.addHandler(connect.Spec{Procedure: procedure, StreamType: connect.StreamTypeServer}, checkCall(kind.Descriptor()), handle)
}

// addHandler serves a procedure to callers that are admitted, which is decided before the body
// is read.
func (b *Border) addHandler(spec connect.Spec, check func(*http.Request) error, handle connect.ServerFunc) {
	handler := b.newHandler(connect.Method{Spec: spec, Handler: handle}, &binary{}, text{})
	b.routes.HandleFunc(spec.Procedure, func(w http.ResponseWriter, r *http.Request) {
		ctx, caller, err := b.admit(r.Context(), CallerOf(r), spec.Procedure)
		if err != nil {
			b.refuse(w, r, err)
			return
		}
		defer caller.Leave()
		if err := check(r); err != nil {
			b.refuse(w, r, err)
			return
		}
		b.serveRPC(ctx, handler, &request{Request: r, w: w.(*response)})
	})
}

// newHandler returns the handler of one procedure, for serveRPC.
func (b *Border) newHandler(m connect.Method, codecs ...connect.Codec) http.Handler {
	server := connect.NewServer(convertErrors, repeatCharset)
	server.Register(m)
	mounted := handlers{}
	connecthttp.Mount(mounted, server, connecthttp.WithCodecs(codecs...), connecthttp.WithReadMaxBytes(b.maxMessage),
		connecthttp.WithCompressors(b.gzip), connecthttp.WithCompressMinBytes(compressFrom))
	return mounted[m.Spec.Procedure]
}

// handlers collects what Mount registers, by pattern. On the routes themselves, Mount would also add a handler for the
// unknown methods of each service, which admits no caller.
type handlers map[string]http.Handler

func (h handlers) Handle(pattern string, handler http.Handler) { h[pattern] = handler }

// serveRPC passes a request to a handler from newHandler. ctx must come from admit.
func (b *Border) serveRPC(ctx context.Context, handler http.Handler, r *request) {
	// Connect would refuse these two headers, although the call can be served without them.
	if r.Header.Get("Connect-Timeout-Ms") == "" {
		r.Header.Del("Connect-Timeout-Ms")
	}
	if r.Method == http.MethodGet {
		r.Header.Del("Upgrade")
	}
	r.namesUTF8 = strings.Contains(strings.ToLower(r.Header.Get("Content-Type")), "utf-8")
	b.receive(r.w, r.Request, b.maxMessage, raiseMaxMessage)
	handler.ServeHTTP(r.w, r.WithContext(context.WithValue(ctx, requestKey{}, r)))
}

// repeatCharset is the interceptor that names the charset of a JSON response if its request does. Without the name,
// some clients decode the response as Latin-1.
func repeatCharset(next connect.ServerFunc) connect.ServerFunc {
	return func(ctx context.Context, spec connect.Spec, stream connect.ServerStream) error {
		r := requestOf(ctx)
		contentType := r.w.Header().Get("Content-Type")
		if r.namesUTF8 && r.Method == http.MethodPost && strings.HasSuffix(contentType, "json") {
			r.w.Header().Set("Content-Type", contentType+"; charset=utf-8")
		}
		return next(ctx, spec, stream)
	}
}

// request has the parts of an HTTP request that the handler of an RPC needs.
type request struct {
	*http.Request
	w *response
	// namesUTF8 means that the client has sent that charset in Content-Type, from which connect removes it.
	namesUTF8 bool
}

type requestKey struct{}

func requestOf(ctx context.Context) *request { return ctx.Value(requestKey{}).(*request) }
