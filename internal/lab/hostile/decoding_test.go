package hostile

import (
	"bufio"
	"bytes"
	"cmp"
	"compress/gzip"
	"context"
	"crypto/sha256"
	"encoding/binary"
	"fmt"
	"io"
	"log/slog"
	"net/http"
	"os"
	"path/filepath"
	"runtime"
	"slices"
	"strings"
	"testing"
	"time"

	"google.golang.org/grpc"
	"google.golang.org/grpc/codes"
	"google.golang.org/grpc/metadata"
	"google.golang.org/grpc/status"
	"google.golang.org/protobuf/encoding/protowire"
	"google.golang.org/protobuf/reflect/protoreflect"
	"google.golang.org/protobuf/reflect/protoregistry"

	linkpb "reparto/gen/reparto/link/v1"
	pb "reparto/gen/reparto/v1"
	"reparto/internal/server"
	"reparto/internal/test/testkit"
	"reparto/internal/wire"
)

const (
	// worstSize is the size of a message that consists of entries, in bytes.
	worstSize = 2 << 20
	// worstCost is how much the sender and the receiver may allocate for it, garbage included.
	// Decoding it would take 40 to 130 times its size.
	worstCost = 12 * worstSize
)

// guarded is a balancer that identifies its callers.
type guarded struct {
	*town
	log  *testkit.Output
	http *http.Client
}

func newGuarded(t *testing.T) *guarded {
	file := filepath.Join(t.TempDir(), "auth.yaml")
	text := fmt.Sprintf("principals: [{name: a, tokens: ['sha256:%x'], submit: [f], work: [f], schedule: ['*'], administer: true}]", sha256.Sum256([]byte("secret")))
	if err := os.WriteFile(file, []byte(text), 0o600); err != nil {
		t.Fatal(err)
	}
	g := &guarded{log: &testkit.Output{}, http: &http.Client{Transport: &http.Transport{}}}
	g.town = newTown(t, func(o *server.Options) {
		o.Auth, o.Store, o.HTTP.Address, o.Legacy.ClientAddress, o.Legacy.WorkerAddress = file, "memory:", "127.0.0.1:0", "", ""
		o.Log = slog.New(slog.NewTextHandler(g.log, nil))
	})
	t.Cleanup(g.http.CloseIdleConnections)
	return g
}

// methods returns all RPCs of the contract.
func methods() (all []protoreflect.MethodDescriptor) {
	protoregistry.GlobalFiles.RangeFilesByPackage("reparto.v1", func(f protoreflect.FileDescriptor) bool {
		for i := range f.Services().Len() {
			for j, of := 0, f.Services().Get(i).Methods(); j < of.Len(); j++ {
				all = append(all, of.Get(j))
			}
		}
		return true
	})
	return all
}

func pathOf(m protoreflect.MethodDescriptor) string {
	return fmt.Sprintf("/%s/%s", m.Parent().FullName(), m.Name())
}

// place is a field, after the fields that lead to it.
type place []protoreflect.FieldDescriptor

// places returns the fields of a message, and of the messages in it, for which want is true.
func places(m protoreflect.MessageDescriptor, want func(protoreflect.FieldDescriptor) bool) (all []place) {
	for i := range m.Fields().Len() {
		f := m.Fields().Get(i)
		if want(f) {
			all = append(all, place{f})
		}
		if f.Message() != nil {
			for _, below := range places(f.Message(), want) {
				all = append(all, slices.Concat(place{f}, below))
			}
		}
	}
	return all
}

func repeated(f protoreflect.FieldDescriptor) bool { return f.Cardinality() == protoreflect.Repeated }

func (p place) last() protoreflect.FieldDescriptor { return p[len(p)-1] }

// with returns a message in which the field has this value.
func (p place) with(value []byte) []byte {
	for _, f := range slices.Backward(p) {
		value = protowire.AppendBytes(protowire.AppendTag(nil, f.Number(), protowire.BytesType), value)
	}
	return value
}

// worst returns a message in which the field has as many entries as fit.
func (p place) worst() []byte {
	if p.last().IsPacked() {
		return p.with(make([]byte, worstSize))
	}
	entry := p[len(p)-1:].with(nil)
	return p[:len(p)-1].with(bytes.Repeat(entry, worstSize/len(entry)))
}

func (p place) worstJSON() []byte {
	text := "[" + strings.Repeat(`{},`, worstSize/3) + "{}]"
	if f := p.last(); f.IsMap() {
		text = "{" + strings.Repeat(`"":"",`, worstSize/6) + `"":""}`
	} else if f.Message() == nil {
		text = strings.ReplaceAll(text, "{}", `""`)
	}
	for i, f := range slices.Backward(p) {
		if f.IsList() && i < len(p)-1 {
			text = "[" + text + "]"
		}
		text = fmt.Sprintf("{%q:%s}", f.Name(), text)
	}
	return []byte(text)
}

func allocated(by func()) uint64 {
	var before, after runtime.MemStats
	runtime.ReadMemStats(&before)
	by()
	runtime.ReadMemStats(&after)
	return after.TotalAlloc - before.TotalAlloc
}

// call sends one message by gRPC, and returns the error with which the call ends.
func (g *guarded) call(ctx context.Context, m protoreflect.MethodDescriptor, message wire.Raw, o ...grpc.CallOption) error {
	ctx = metadata.AppendToOutgoingContext(ctx, "authorization", "Bearer secret")
	stream, err := g.conn.NewStream(ctx, &grpc.StreamDesc{ClientStreams: true, ServerStreams: true}, pathOf(m), append(o, grpc.ForceCodecV2(wire.Codec{}))...)
	if err == nil {
		_, _ = stream.SendMsg(&message), stream.CloseSend() // RecvMsg returns the error
	}
	for err == nil {
		err = stream.RecvMsg(new(wire.Raw))
	}
	return err
}

// post sends a body, and returns the response with its headers.
func (g *guarded) post(path, kind, coding string, body []byte) string {
	req, _ := http.NewRequestWithContext(g.ctx, http.MethodPost, "http://"+g.s.HTTPAddr().String()+path, bytes.NewReader(body))
	req.Header = http.Header{"Authorization": {"Bearer secret"}, "Content-Type": {kind}, "Content-Encoding": {coding}}
	resp, err := g.http.Do(req)
	if err != nil {
		return err.Error()
	}
	defer resp.Body.Close()
	text, _ := io.ReadAll(resp.Body)
	return fmt.Sprint(resp.Status, resp.Header, string(text))
}

func enveloped(message []byte) []byte {
	return append(binary.BigEndian.AppendUint32([]byte{0}, uint32(len(message))), message...)
}

func zipped(message []byte) []byte {
	var b bytes.Buffer
	w, _ := gzip.NewWriterLevel(&b, gzip.BestSpeed)
	_, _ = w.Write(message)
	_ = w.Close()
	return b.Bytes()
}

func TestDecoding_WorstMessageOfEachRPC_IsRefusedInLittleMemory(t *testing.T) {
	testkit.Long(t)
	g, tried := newGuarded(t), 0
	for _, m := range methods() {
		for some := range slices.Chunk(places(m.Input(), repeated), testkit.Scale(8, 1)) {
			p := some[0]
			try := func(protocol string, send func() string) {
				var cancel context.CancelFunc
				g.ctx, cancel = context.WithTimeout(t.Context(), patience) // all messages together may take longer
				defer cancel()
				var got string
				cost := allocated(func() { got = send() })
				if tried++; cost > worstCost || !strings.Contains(got, "the message was not decoded") {
					t.Errorf("%s of %s by %s: %d MiB, %.300s", p.last().FullName(), m.Name(), protocol, cost>>20, got)
				}
			}
			byHTTP := func(kind, coding string, body []byte) {
				try(kind+" "+coding, func() string { return g.post(pathOf(m), kind, coding, body) })
			}
			message := p.worst()
			try("gRPC", func() string { return g.call(g.ctx, m, message).Error() })
			try("gRPC gzip", func() string { return g.call(g.ctx, m, message, grpc.UseCompressor("gzip")).Error() })
			if m.IsStreamingClient() {
				continue
			}
			byHTTP("application/grpc-web+proto", "", enveloped(message))
			if m.IsStreamingServer() {
				byHTTP("application/connect+json", "", enveloped(p.worstJSON()))
				continue
			}
			byHTTP("application/proto", "gzip", zipped(message))
			byHTTP("application/json", "", p.worstJSON())
		}
	}
	if tried < 25 {
		t.Errorf("only %d messages were found", tried)
	}
}

func TestDecoding_WorstMessagesOfTheLink_TakeLittleMemory(t *testing.T) {
	testkit.Long(t)
	for some := range slices.Chunk(places(new(linkpb.Message).ProtoReflect().Descriptor(), repeated), testkit.Scale(8, 1)) {
		p := some[0]
		message := p.worst()
		if p.last().Kind() == protoreflect.StringKind { // a balancer may offer millions of functions
			message = bytes.Repeat(message, 4)
		}
		var err error
		cost := allocated(func() { _, err = new(wire.LinkReader).Unmarshal(message) })
		if cost > worstCost || err == nil && !p.last().IsPacked() {
			t.Errorf("%s: %d MiB, %v", p.last().FullName(), cost>>20, err)
		}
	}
}

func TestDecoding_GzipBeyondTheLimit_IsNotExpandedFurther(t *testing.T) {
	body := append(bytes.Repeat(zipped(make([]byte, 1<<20)), 20), "no gzip"...)
	if got := newGuarded(t).post("/reparto.v1.TaskService/Submit", "application/proto", "gzip", body); !strings.Contains(got, `"message":"the message expands to more than`) {
		t.Error(got)
	}
}

func TestDecoding_CallerWithoutCredentials_IsRefusedBeforeItsBody(t *testing.T) {
	g := newGuarded(t)
	paths := []string{"/v1/functions/f", "/console/try", "/some.Service/Method"}
	for _, m := range methods() {
		stream, err := g.conn.NewStream(g.ctx, &grpc.StreamDesc{ClientStreams: true}, pathOf(m), grpc.ForceCodecV2(wire.Codec{}))
		if err == nil {
			err = stream.RecvMsg(new(wire.Raw))
		}
		if status.Code(err) != codes.Unauthenticated {
			t.Fatalf("%s: %v", m.Name(), err)
		}
		if !m.IsStreamingClient() {
			paths = append(paths, pathOf(m))
		}
	}
	for _, path := range paths {
		c := g.dial(g.s.HTTPAddr())
		fmt.Fprintf(c, "POST %s HTTP/1.1\r\nHost: localhost\r\nContent-Type: application/proto\r\nContent-Length: 1000000\r\n\r\n", path)
		if line, err := bufio.NewReader(c).ReadString('\n'); !strings.Contains(line, " 401 ") {
			t.Fatalf("%s: %q, %v", path, line, err)
		}
		c.Close()
	}
}

func TestDecoding_LargeRequestOfGRPCsOwnStreams_IsRefused(t *testing.T) {
	g := newGuarded(t)
	unknown := protowire.AppendBytes(protowire.AppendTag(nil, 100, protowire.BytesType), make([]byte, 10_000))
	for _, name := range []protoreflect.FullName{"grpc.health.v1.Health.Watch", "grpc.reflection.v1.ServerReflection.ServerReflectionInfo"} {
		m, err := protoregistry.GlobalFiles.FindDescriptorByName(name)
		if err == nil {
			err = g.call(g.ctx, m.(protoreflect.MethodDescriptor), unknown)
		}
		if status.Code(err) != codes.InvalidArgument {
			t.Errorf("%s: %v", name, err)
		}
	}
}

// INVALID_ARGUMENT would end the worker. After MESSAGE_TOO_LARGE it returns, and its task fails.
func TestDecoding_ResultWithHugeMetadata_CountsAsTooLarge(t *testing.T) {
	testkit.Slow(t)
	w := newTown(t, func(*server.Options) {})
	stream, err := pb.NewWorkerServiceClient(w.conn).Work(w.ctx)
	if err != nil {
		t.Fatal(err)
	}
	result := &pb.TaskResult{ResultMetadata: map[string]string{}}
	for i := range 140_000 {
		result.ResultMetadata[fmt.Sprint(i)] = ""
	}
	err = cmp.Or(stream.Send(&pb.WorkRequest{Register: &pb.Register{Slots: 1, Functions: []string{"f"}}}), stream.Send(&pb.WorkRequest{TaskResults: []*pb.TaskResult{result}}))
	for err == nil {
		_, err = stream.Recv()
	}
	if status.Code(err) != codes.ResourceExhausted {
		t.Error(err)
	}
}

func TestErrors_LongTextInEachField_StayShort(t *testing.T) {
	testkit.Long(t)
	g, long := newGuarded(t), strings.Repeat("x", 50_000)
	for _, m := range methods() {
		for _, p := range places(m.Input(), func(f protoreflect.FieldDescriptor) bool { return f.Kind() == protoreflect.StringKind }) {
			ctx, cancel := context.WithTimeout(g.ctx, 2*time.Second) // for a call that waits
			if err := g.call(ctx, m, p.with([]byte(long))); len(err.Error()) > 2000 {
				t.Errorf("%s of %s: %.300s", p.last().FullName(), m.Name(), err)
			}
			cancel()
		}
	}
	for _, got := range []string{
		g.post("/reparto.v1.TaskService/Submit", "application/json", "", []byte(`{"`+long+`": 1}`)),
		g.post("/reparto.v1.TaskService/Submit", "application/json", "", []byte(`{"priority": "`+long+`"}`)),
		g.post("/reparto.v1.TaskService/Submit", "application/json", long, nil),
		g.post("/v1/functions/f", "text/plain", long, nil),
		g.post("/v1/functions/"+long, "text/plain", "", nil),
		g.post("/v1/tasks/"+long+"/cancel", "text/plain", "", nil),
	} {
		if len(got) > 4000 {
			t.Errorf("%.300s", got)
		}
	}
	g.post("/console/tasks/"+long+"/"+long, "application/x-www-form-urlencoded", "", []byte("reason="+long))
	for line := range strings.Lines(g.log.String()) {
		if len(line) > 2000 {
			t.Errorf("in the log: %.300s", line)
		}
	}
}
