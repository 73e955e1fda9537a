package httpport

import (
	"context"
	"net/http"

	"connectrpc.com/connect"
	"google.golang.org/grpc"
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
	common := connect.WithHandlerOptions(
		connect.WithCodec(binary{}), connect.WithCodec(text{"json"}), connect.WithCodec(text{"json; charset=utf-8"}),
		connect.WithReadMaxBytes(b.maxMessage), b.withGzip(), connect.WithCompressMinBytes(compressFrom),
	)
	b.errors = connect.NewErrorWriter(common)
	b.addStreams(common)
	for _, s := range services {
		for _, m := range s.Methods {
			b.addUnary(protoreflect.FullName(s.ServiceName), m.MethodName, common)
		}
	}
}

func (b *Border) addUnary(service protoreflect.FullName, name string, common connect.HandlerOption) {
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
	handler := connect.NewUnaryHandler(procedure, func(ctx context.Context, req *connect.Request[message]) (*connect.Response[message], error) {
		if req.Msg.err != nil {
			return nil, toConnect(req.Msg.err)
		}
		addTrace(req.Msg.Message, requestOf(ctx).Header.Get("Traceparent"))
		resp, err := b.run(ctx, procedure, req.Msg.Message)
		if err != nil {
			return nil, toConnect(err)
		}
		return connect.NewResponse(&message{Message: resp}), nil
	}, common, connect.WithIdempotency(level), connect.WithRequestInitializer(func(_ connect.Spec, m any) error {
		m.(*message).Message = request.New().Interface()
		return nil
	}))
	check := checkCall(request.Descriptor())
	if level != connect.IdempotencyNoSideEffects {
		check = refusingDryRun(check)
	}
	b.addHandler(procedure, check, handler)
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
func (b *Border) addStreams(common connect.HandlerOption) {
	addStream(b, pb.TaskService_WatchTasks_FullMethodName, common, b.watch)
	addStream(b, pb.TaskService_ReadOutput_FullMethodName, common, b.readOutput)
	addStream(b, pb.TaskService_StreamCall_FullMethodName, common, b.streamCall)
}

func addStream[Request proto.Message, Response any](
	b *Border, procedure string, common connect.HandlerOption, run func(context.Context, Request, func(*Response) error) error,
) {
	var none Request
	kind := none.ProtoReflect().Type()
	check := checkCall(kind.Descriptor())
	b.addHandler(procedure, check, connect.NewServerStreamHandler(procedure, func(ctx context.Context, req *connect.Request[message], to *connect.ServerStream[Response]) error {
		if req.Msg.err != nil {
			return toConnect(req.Msg.err)
		}
		current := requestOf(ctx)
		err := run(ctx, req.Msg.Message.(Request), func(m *Response) error {
			current.w.extend()
			return to.Send(m)
		})
		if err != nil {
			return toConnect(err)
		}
		return nil
	}, common, connect.WithRequestInitializer(func(_ connect.Spec, m any) error {
		m.(*message).Message = kind.New().Interface()
		return nil
	})))
}

// addHandler serves a procedure to callers that are admitted, which is decided before the body
// is read.
func (b *Border) addHandler(procedure string, check func(*http.Request) error, handler http.Handler) {
	b.routes.HandleFunc(procedure, func(w http.ResponseWriter, r *http.Request) {
		ctx, caller, err := b.admit(r.Context(), CallerOf(r), procedure)
		if err != nil {
			b.refuse(w, r, err)
			return
		}
		defer caller.Leave()
		if err := check(r); err != nil {
			b.refuse(w, r, err)
			return
		}
		current := &request{r, w.(*response)}
		b.receive(current.w, r, b.maxMessage, raiseMaxMessage)
		handler.ServeHTTP(w, r.WithContext(context.WithValue(ctx, requestKey{}, current)))
	})
}

// request has the parts of an HTTP request that the handler of an RPC needs.
type request struct {
	*http.Request
	w *response
}

type requestKey struct{}

func requestOf(ctx context.Context) *request { return ctx.Value(requestKey{}).(*request) }
