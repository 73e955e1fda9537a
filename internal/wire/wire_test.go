package wire

import (
	"hash/crc32"
	"math"
	"runtime"
	"slices"
	"strings"
	"testing"
	"time"

	"google.golang.org/grpc/mem"
	"google.golang.org/protobuf/encoding/protowire"
	"google.golang.org/protobuf/proto"
	"google.golang.org/protobuf/types/known/durationpb"
	"google.golang.org/protobuf/types/known/timestamppb"

	pb "reparto/gen/reparto/v1"

	"reparto/internal/test/testkit"
)

// kinds has a constructor for each kind of message.
var kinds = []func() proto.Message{
	func() proto.Message { return &pb.SubmitStreamRequest{} },
	func() proto.Message { return &pb.SubmitStreamResponse{} },
	func() proto.Message { return &pb.WorkRequest{} },
	func() proto.Message { return &pb.WorkResponse{} },
	func() proto.Message { return &pb.EnqueueRequest{} },
	func() proto.Message { return &pb.EnqueueResponse{} },
	func() proto.Message { return &pb.EnqueueStreamRequest{} },
	func() proto.Message { return &pb.EnqueueStreamResponse{} },
}

// samples returns messages with fields that are set and unset, small and large.
func samples() []proto.Message {
	long := []byte(strings.Repeat("x", 5000))
	pairs := map[string]string{"a": "1", "": "", "traceparent": strings.Repeat("0", 300)}
	failure := &pb.Failure{Reason: "R", Message: "m", Retry: true, RetryAfterMs: 7}
	problem := &pb.Error{Code: 8, Reason: "QUEUE_FULL", Message: "é", RetryAfterMs: 1, Metadata: pairs}
	full := &pb.Error{Code: 8, Reason: "QUEUE_FULL", Message: "m", Metadata: map[string]string{"limit": "2000"}}
	var many []*pb.StreamTask
	for i := range 300 {
		many = append(many, &pb.StreamTask{Number: uint64(i), Function: "f" + strings.Repeat("o", i%7), Payload: long[:i%200], TaskId: strings.Repeat("i", i%40)})
	}
	return []proto.Message{
		&pb.SubmitStreamRequest{},
		&pb.SubmitStreamRequest{CancelNumbers: []uint64{0, 1, 300, 1 << 63}},
		&pb.SubmitStreamRequest{Tasks: []*pb.StreamTask{
			{}, {Number: 1 << 40, Function: "sum", Payload: []byte("1,2"), TaskId: "t", Metadata: pairs, TimeoutMs: -1, AttemptTimeoutMs: 1 << 50,
				MaxAttempts: -3, FailFast: true, Priority: 5, Key: "señal"},
			{OptionalText: &pb.StreamTask_Text{}}, {OptionalText: &pb.StreamTask_Text{Text: "grüße"}, Payload: long},
		}},
		&pb.SubmitStreamRequest{Tasks: many},
		&pb.SubmitStreamResponse{Limits: &pb.ClientLimits{MaxFrameTasks: 256}},
		&pb.SubmitStreamResponse{Outcomes: []*pb.StreamOutcome{
			{}, {Number: 3, TaskId: "t", Result: long, Attempt: 2, WorkerId: "w"}, {OptionalText: &pb.StreamOutcome_Text{Text: "x"}, WorkerId: "w"},
			{Failure: failure, Attempt: -1}, {Error: problem},
		}},
		&pb.SubmitStreamResponse{Outcomes: []*pb.StreamOutcome{
			{Error: full, Number: 1}, {Error: full, Number: 1 << 60}, {Error: &pb.Error{}}, {}, {Error: full, TaskId: string(long)},
			{Error: proto.CloneOf(full)}, {Error: problem}, {Error: full},
		}},
		&pb.WorkRequest{Register: &pb.Register{WorkerId: "w", Functions: []string{"f"}}},
		&pb.WorkRequest{Progress: []*pb.Progress{{Token: 1, Percent: 2, Message: "m"}}},
		&pb.WorkRequest{Heartbeat: &pb.Heartbeat{}, Drain: &pb.Drain{}, TaskResults: []*pb.TaskResult{
			{}, {TaskId: "t", Attempt: 1, Token: 1 << 60, Result: []byte("15")}, {Token: 2, Failure: failure}, {Token: 3}, {Token: 5, ResultMetadata: pairs, Failure: &pb.Failure{Status: long}}, {Token: 4, ResultRef: "day/task/x:5:ab:"},
		}},
		&pb.WorkResponse{Ack: &pb.Ack{WorkerId: "w"}},
		&pb.WorkResponse{Heartbeat: &pb.Heartbeat{}, Drain: &pb.Drain{ReconnectAfterMs: 5, Leave: true}, AckedTokens: []uint64{1, 0, 1 << 63},
			AssignTasks: []*pb.AssignTask{{}, {TaskId: "t", Attempt: 9, Token: 4, Function: "f", Payload: long, Metadata: pairs, TimeRemainingMs: 100, AttemptRemainingMs: 50,
				PayloadDownload: &pb.Download{Url: "https://s3/x?y", SizeBytes: 1 << 40, Headers: pairs}, UploadResult: true, UploadResultAboveBytes: 1 << 33}},
			CancelTasks: []*pb.CancelTask{{}, {TaskId: "t", Token: 4, Reason: "DEADLINE"}}},
		&pb.EnqueueRequest{Tasks: []*pb.EnqueueTask{
			{}, {Function: "f", Payload: []byte("p"), TaskId: "t", Metadata: pairs, RunAt: timestamppb.New(time.Unix(5, 6)), Delay: durationpb.New(time.Second),
				Key: "acme", Priority: 1, MaxAttempts: 2, Backoff: &pb.Backoff{Multiplier: 2, Jitter: .5}, AttemptTimeout: durationpb.New(1),
				ExpireTime: &timestamppb.Timestamp{}, TimeToLive: durationpb.New(time.Hour), Retention: durationpb.New(2), FreshId: true},
			{OptionalText: &pb.EnqueueTask_Text{Text: "t"}, Function: "f"},
		}},
		&pb.EnqueueStreamRequest{Tasks: []*pb.EnqueueTask{{Function: "f", Metadata: map[string]string{"k": "v"}}, {TaskId: "t"}}},
		&pb.EnqueueStreamResponse{Results: []*pb.Enqueued{{TaskId: "t"}, {Error: problem}}},
		&pb.EnqueueResponse{Results: []*pb.Enqueued{{}, {TaskId: "t", Existed: true}, {Error: problem}, {Error: problem}}},
	}
}

func encode(t *testing.T, m proto.Message) []byte {
	t.Helper()
	data, err := Codec{}.Marshal(m)
	if err != nil {
		t.Fatal(err)
	}
	defer data.Free()
	return data.Materialize()
}

func decode(b []byte, to proto.Message) error {
	return Codec{}.Unmarshal(mem.BufferSlice{mem.SliceBuffer(b)}, to)
}

// The library decodes what the codec encodes, and the codec what the library encodes.
func TestCodec_Samples_MatchLibrary(t *testing.T) {
	for _, m := range samples() {
		name := string(m.ProtoReflect().Descriptor().Name())
		b := encode(t, m)
		read := m.ProtoReflect().New().Interface()
		if err := proto.Unmarshal(b, read); err != nil || !proto.Equal(m, read) {
			t.Errorf("%s: the library reads %v, %v\nof %v", name, read, err, m)
		}
		b, err := proto.Marshal(m)
		if err != nil {
			t.Fatal(err)
		}
		own := m.ProtoReflect().New().Interface()
		if err := decode(b, own); err != nil || !proto.Equal(m, own) {
			t.Errorf("%s: the codec reads %v, %v\nof %v", name, own, err, m)
		}
	}
}

// The codec is useful only if it rarely falls back to the library: it must decode all
// samples without rare fields by itself.
func TestUnmarshal_CommonMessages_DoNotUseLibrary(t *testing.T) {
	for _, m := range samples() {
		b, err := proto.Marshal(m)
		if err != nil {
			t.Fatal(err)
		}
		d := decoder{b: b}
		d.read(m.ProtoReflect().New().Interface())
		var w writer
		if w.hintOf(m); d.useLibrary != w.useLibrary {
			t.Errorf("%v: left to the library: %t, want %t", m, d.useLibrary, w.useLibrary)
		}
	}
}

func TestUnmarshal_SameFrame_ReusesMessages(t *testing.T) {
	first := &pb.SubmitStreamRequest{CancelNumbers: []uint64{7}, Tasks: []*pb.StreamTask{
		{Number: 1, Function: "f", Payload: []byte("one"), TaskId: "id", Metadata: map[string]string{"k": "v"}, FailFast: true, OptionalText: &pb.StreamTask_Text{Text: "x"}},
		{Number: 2},
	}}
	second := &pb.SubmitStreamRequest{Tasks: []*pb.StreamTask{{Number: 3, Payload: []byte("three")}}}
	frame := &pb.SubmitStreamRequest{}
	if err := decode(encode(t, first), frame); err != nil {
		t.Fatal(err)
	}
	message, payload := frame.Tasks[0], frame.Tasks[0].Payload
	if err := decode(encode(t, second), frame); err != nil {
		t.Fatal(err)
	}
	if frame.Tasks[0] != message {
		t.Error("another message")
	}
	if !proto.Equal(frame, second) {
		t.Errorf("read %v, want %v", frame, second)
	}
	if string(payload) != "one" {
		t.Errorf("the payload that was kept is now %q", payload)
	}
}

// Whatever a frame contained before, the next message is decoded into it as into a new
// one.
func TestUnmarshal_SameFrame_ClearsOldFields(t *testing.T) {
	for _, first := range samples() {
		for _, second := range samples() {
			kind := second.ProtoReflect().Descriptor()
			if first.ProtoReflect().Descriptor() != kind || strings.HasPrefix(string(kind.Name()), "Enqueue") {
				continue
			}
			frame := first.ProtoReflect().New().Interface()
			for _, m := range []proto.Message{first, second, first} {
				if err := decode(encode(t, m), frame); err != nil || !proto.Equal(m, frame) {
					t.Errorf("%v reads as %v, %v", m, frame, err)
				}
			}
		}
	}
}

// Payloads that are split across buffers are copied once, and keep nothing else in
// memory.
func TestUnmarshal_SplitPayload_IsCopiedOnce(t *testing.T) {
	big := []byte(strings.Repeat("0123456789", 6_000))
	small := []byte("small")
	for name, payloads := range map[string][][]byte{
		"one": {big}, "before a small one": {big, small}, "after a small one": {small, big}, "several": {big, big, big},
	} {
		t.Run(name, func(t *testing.T) {
			m := &pb.SubmitStreamRequest{}
			for i, p := range payloads {
				m.Tasks = append(m.Tasks, &pb.StreamTask{Number: uint64(i), Function: "f", Payload: p})
			}
			whole := encode(t, m)
			parts := split(whole, 16<<10)
			read := &pb.SubmitStreamRequest{}
			const rounds = 20
			var before, after runtime.MemStats
			runtime.ReadMemStats(&before)
			for range rounds {
				if err := (Codec{}).Unmarshal(parts, read); err != nil {
					t.Fatal(err)
				}
			}
			runtime.ReadMemStats(&after)
			if made, limit := (after.TotalAlloc-before.TotalAlloc)/rounds, uint64(len(whole)*5/4); made > limit {
				t.Errorf("%d bytes allocated for a message of %d", made, len(whole))
			}
			clear(whole) // the decoded message must not alias the input
			if !proto.Equal(m, read) {
				t.Error("read something else")
			}
		})
	}
}

// With Share, payloads of 8 KiB and more are not copied, wherever they are in the message
// and however many bytes the lengths before them take.
func TestMarshal_Share_DoesNotCopyPayloads(t *testing.T) {
	testkit.Long(t)
	sizes := []int{minShared - 1, minShared, 1<<21 - 50, 1<<21 - 20, 1 << 21}
	for n := 1<<14 - 100; n <= 1<<14; n++ {
		sizes = append(sizes, n)
	}
	for _, size := range sizes {
		payload := []byte(strings.Repeat("0123456789", size/10+1))[:size]
		for _, number := range []uint64{0, 1, math.MaxUint64} {
			task := &pb.AssignTask{TaskId: "id", Attempt: 1, Token: number, Payload: payload, TimeRemainingMs: int64(number >> 1)}
			outcome := &pb.StreamOutcome{Number: number, Result: payload, Attempt: int32(number >> 33)}
			for _, m := range []proto.Message{
				&pb.WorkResponse{AssignTasks: []*pb.AssignTask{task}},
				&pb.WorkResponse{AssignTasks: []*pb.AssignTask{{Payload: payload}}},
				&pb.WorkResponse{AssignTasks: []*pb.AssignTask{{TaskId: "small"}, task, {TaskId: "small"}, task}, AckedTokens: []uint64{1}},
				&pb.SubmitStreamResponse{Outcomes: []*pb.StreamOutcome{outcome}},
				&pb.SubmitStreamResponse{Outcomes: []*pb.StreamOutcome{{Number: 1}, outcome, outcome, {Number: 2}}},
			} {
				for _, share := range []bool{true, false} {
					data, err := Codec{Share: share}.Marshal(m)
					if err != nil {
						t.Fatal(err)
					}
					shares := slices.ContainsFunc(data, func(b mem.Buffer) bool { return &b.ReadOnlyData()[0] == &payload[0] })
					if want := share && size >= minShared; shares != want {
						t.Errorf("%d bytes, sharing %t: shared: %t", size, share, shares)
					}
					read := m.ProtoReflect().New().Interface()
					if err := proto.Unmarshal(data.Materialize(), read); err != nil || !proto.Equal(m, read) {
						t.Fatalf("%d bytes, number %d: the library reads something else, %v", size, number, err)
					}
					data.Free()
				}
			}
		}
	}
}

func TestCodec_InvalidUTF8_IsRejected(t *testing.T) {
	bad := string([]byte{0xff})
	for _, m := range []proto.Message{
		&pb.SubmitStreamRequest{Tasks: []*pb.StreamTask{{Function: bad}}},
		&pb.SubmitStreamRequest{Tasks: []*pb.StreamTask{{Metadata: map[string]string{"k": bad}}}},
		&pb.WorkRequest{TaskResults: []*pb.TaskResult{{Failure: &pb.Failure{Message: bad}}}},
	} {
		if _, err := (Codec{}).Marshal(m); err == nil || !strings.Contains(err.Error(), "UTF-8") {
			t.Errorf("%T was written: %v", m, err)
		}
	}
	task := protowire.AppendBytes(protowire.AppendTag(nil, 2, protowire.BytesType), []byte(bad))
	frame := protowire.AppendBytes(protowire.AppendTag(nil, 1, protowire.BytesType), task)
	if err := decode(frame, &pb.SubmitStreamRequest{}); err == nil {
		t.Error("it was read")
	}
}

func TestCodec_OtherMessages_UseLibrary(t *testing.T) {
	m := &pb.SubmitRequest{Function: "sum", Payload: []byte("1,2")}
	read := &pb.SubmitRequest{}
	if err := decode(encode(t, m), read); err != nil || !proto.Equal(m, read) {
		t.Errorf("%v, %v", read, err)
	}
}

// A balancer with a full queue rejects thousands of tasks at a time. Their common error
// must be encoded and decoded only once.
func TestUnmarshal_EqualErrors_AreDecodedOnce(t *testing.T) {
	m := rejections()
	data, err := Codec{}.Marshal(m)
	if err != nil {
		t.Fatal(err)
	}
	read := &pb.SubmitStreamResponse{}
	allocs := testing.AllocsPerRun(100, func() {
		if err := (Codec{}).Unmarshal(data, read); err != nil {
			t.Fatal(err)
		}
	})
	if !proto.Equal(m, read) {
		t.Errorf("read %v", read)
	}
	if each := allocs / float64(len(m.Outcomes)); each > 0.3 {
		t.Errorf("%.1f allocations for a refusal", each)
	}
}

// rejections returns a frame with the rejections of a balancer with a full queue.
func rejections() *pb.SubmitStreamResponse {
	full := &pb.Error{Code: 8, Reason: "QUEUE_FULL", Message: "the queue of the function is full (2000 tasks)", RetryAfterMs: 500,
		Metadata: map[string]string{"limit": "2000"}}
	m := &pb.SubmitStreamResponse{}
	for i := range 128 {
		m.Outcomes = append(m.Outcomes, &pb.StreamOutcome{Number: 1<<40 + uint64(i), TaskId: "01942d3f-0000-7000-8000-000000000000", Error: full})
	}
	return m
}

// The codec decodes truncated and corrupted messages as the library does.
func TestUnmarshal_DamagedMessages_MatchesLibrary(t *testing.T) {
	testkit.Slow(t)
	for _, m := range samples() {
		whole, err := proto.Marshal(m)
		if err != nil {
			t.Fatal(err)
		}
		for i := range min(len(whole), 300) {
			compareWithLibrary(t, m, whole[:i])
			changed := slices.Clone(whole)
			for _, bit := range testkit.Scale([]byte{0x81}, []byte{1, 2, 7, 8, 0x80}) {
				changed[i] = whole[i] ^ bit
				compareWithLibrary(t, m, changed)
			}
		}
	}
}

// compareWithLibrary decodes b as a message of the type of m, with the codec and with the
// library, and checks that the results are equal however b is split into buffers. It
// returns the codec's result.
func compareWithLibrary(t *testing.T, m proto.Message, b []byte) (own proto.Message, err error) {
	t.Helper()
	theirs := m.ProtoReflect().New().Interface()
	want := proto.Unmarshal(b, theirs)
	for _, size := range []int{max(1, len(b)), 1 + int(crc32.ChecksumIEEE(b)%100)} {
		own = m.ProtoReflect().New().Interface()
		err = Codec{}.Unmarshal(split(b, size), own)
		if (err == nil) != (want == nil) {
			t.Fatalf("%x, by %d bytes: the codec says %v, the library %v", b, size, err, want)
		}
		if err == nil && !proto.Equal(own, theirs) {
			t.Fatalf("%x, by %d bytes: read %v\nwant %v", b, size, own, theirs)
		}
	}
	return own, err
}

// split splits a message into buffers of the given size, as the network may do.
func split(b []byte, size int) (parts mem.BufferSlice) {
	for part := range slices.Chunk(b, size) {
		parts = append(parts, mem.SliceBuffer(part))
	}
	return parts
}

// FuzzUnmarshal compares the codec with the library on any input.
func FuzzUnmarshal(f *testing.F) {
	for _, m := range samples() {
		for i, make := range kinds {
			if make().ProtoReflect().Descriptor() == m.ProtoReflect().Descriptor() {
				b, err := proto.Marshal(m)
				if err != nil {
					f.Fatal(err)
				}
				f.Add(uint8(i), b)
			}
		}
	}
	f.Fuzz(func(t *testing.T, kind uint8, b []byte) {
		make := kinds[int(kind)%len(kinds)]
		own, err := compareWithLibrary(t, make(), b)
		if err != nil {
			return
		}
		again := make()
		if err := proto.Unmarshal(encode(t, own), again); err != nil || !proto.Equal(own, again) && !hasUnknownFields(own) {
			t.Fatalf("written and read again: %v, %v\nof %v", again, err, own)
		}
	})
}

// hasUnknownFields reports whether a message has unknown fields, which Marshal may omit.
func hasUnknownFields(m proto.Message) bool {
	clean := proto.Clone(m)
	var o = proto.UnmarshalOptions{DiscardUnknown: true}
	b, err := proto.Marshal(clean)
	return err != nil || o.Unmarshal(b, clean) != nil || !proto.Equal(m, clean)
}

func TestMarshal_WorkersFrame_SharesUnlessItHasSaves(t *testing.T) {
	large := make([]byte, minShared)
	item := &pb.OutputItem{Number: 1, Content: &pb.OutputItem_Data{Data: large}}
	for m, want := range map[*pb.WorkRequest]bool{
		{TaskResults: []*pb.TaskResult{{Result: large}}}:                  true,
		{Output: []*pb.Output{{Token: 1, Items: []*pb.OutputItem{item}}}}: true,
		{Relayed: []*pb.Relayed{{Token: 1, Data: large}}}:                 true,
		{Saves: []*pb.Save{{Journal: large}}}:                             false,
	} {
		data, err := Codec{Share: true}.Marshal(m)
		got := new(pb.WorkRequest)
		if err != nil || proto.Unmarshal(data.Materialize(), got) != nil || !proto.Equal(got, m) {
			t.Fatalf("%.100v is encoded as %.100v, %v", m, got, err)
		}
		if shares := slices.ContainsFunc(data, func(b mem.Buffer) bool { return &b.ReadOnlyData()[0] == &large[0] }); shares != want {
			t.Errorf("%.100v: shared: %t", m, shares)
		}
	}
}
