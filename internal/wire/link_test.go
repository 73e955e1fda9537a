package wire

import (
	"slices"
	"strings"
	"testing"

	"google.golang.org/protobuf/proto"

	linkpb "reparto/gen/reparto/link/v1"
	"reparto/internal/test/testkit"
)

// linkSamples returns messages that together have every field of Assign and Results.
func linkSamples() []*linkpb.Message {
	long := []byte(strings.Repeat("x", 5000))
	var many []*linkpb.Task
	var results []*linkpb.Result
	for i := range 50 { // more than one chunk
		many = append(many, &linkpb.Task{TaskId: strings.Repeat("i", i%40), Token: uint64(i), Function: "f", Payload: long[:5*i]})
		results = append(results, &linkpb.Result{TaskId: strings.Repeat("i", i%40), Token: uint64(i), Output: long[:5*i], WorkerId: "w"})
	}
	return []*linkpb.Message{
		{},
		{Magic: 1 << 63, Report: &linkpb.Report{Name: "a"}},
		{Magic: 5, Assign: &linkpb.Assign{}},
		{Magic: 5, Assign: &linkpb.Assign{Conversation: 1 << 40, Number: 3, Offer: 4, Answer: true, Acked: []uint64{0, 1 << 63}, Cancels: []*linkpb.Cancel{{}, {Token: 1, Reason: "DEADLINE"}},
			Tasks: []*linkpb.Task{{}, {
				TaskId: "t", Attempt: 2, Token: 3, Function: "sum", Payload: long, Metadata: map[string]string{"k": "v", "": ""}, Principal: "é",
				Key: "acme", Priority: 5, RemainingUs: 1 << 50, AttemptRemainingUs: -1, Journal: 1 << 31,
				PayloadBlob: &linkpb.Blob{Key: "day/t/x", SizeBytes: 1 << 40, Sha256: long[:32]}, TakesBlob: true, UploadResultAboveBytes: 1 << 33,
			}, {}}}},
		{Magic: 5, Assign: &linkpb.Assign{Number: 1, Tasks: many}},
		{Magic: 5, Results: &linkpb.Results{}},
		{Magic: 5, Results: &linkpb.Results{Conversation: 1, Number: 1 << 40, Seen: 7, Results: []*linkpb.Result{{}, {
			TaskId: "t", Attempt: -1, Token: 3, Offer: 4, WorkerId: "w", Output: long, Failure: &linkpb.Failure{Reason: "R", Message: "m", Retry: true, RetryAfterUs: 5, Status: long}, Metadata: map[string]string{"k": "v", "": ""}, OutputBlob: &linkpb.Blob{Key: "k"},
		}, {}},
			Returned: []*linkpb.Returned{{}, {Token: 1, Offer: 2}}, Lost: []*linkpb.Lost{{Token: 1, WorkerId: "w", Counted: true}},
			Progress: []*linkpb.Progress{{Percent: 0.5, Message: "m"}}, Slots: []*linkpb.Slots{{Offer: 1, Free: 2, Running: 3}}}},
		{Magic: 5, Results: &linkpb.Results{Number: 1, Results: results}},
	}
}

// TestLink_Samples_MatchLibrary reads all messages with one LinkReader, so that none may
// leave anything behind.
func TestLink_Samples_MatchLibrary(t *testing.T) {
	var reader LinkReader
	for _, m := range slices.Concat(linkSamples(), linkSamples()) {
		b, err := MarshalLink([]byte(strings.Repeat("old", 100)), m)
		if err != nil {
			t.Fatal(err)
		}
		read := &linkpb.Message{}
		if err := proto.Unmarshal(b, read); err != nil || !proto.Equal(m, read) {
			t.Errorf("the library reads %v, %v\nof %v", read, err, m)
		}
		if b, err = proto.Marshal(m); err != nil {
			t.Fatal(err)
		}
		if m.Report == nil && !new(LinkReader).read(b) {
			t.Errorf("left to the library: %.100v", m)
		}
		if own, err := reader.Unmarshal(b); err != nil || !proto.Equal(m, own) {
			t.Errorf("the reader reads %v, %v\nof %v", own, err, m)
		}
	}
}

func TestLink_DamagedMessages_MatchesLibrary(t *testing.T) {
	testkit.Slow(t)
	var reader LinkReader
	compare := func(b []byte) {
		t.Helper()
		theirs := &linkpb.Message{}
		want := proto.Unmarshal(b, theirs)
		own, err := reader.Unmarshal(b)
		if (err == nil) != (want == nil) || err == nil && !proto.Equal(own, theirs) {
			t.Fatalf("%x: read %v, %v\nwant %v, %v", b, own, err, theirs, want)
		}
	}
	for _, m := range linkSamples() {
		whole, err := proto.Marshal(m)
		if err != nil {
			t.Fatal(err)
		}
		compare(append(slices.Clone(whole), whole...)) // each field twice
		for i := range min(len(whole), 300) {
			compare(whole[:i])
			changed := slices.Clone(whole)
			for _, bit := range []byte{1, 2, 7, 8, 0x80} {
				changed[i] = whole[i] ^ bit
				compare(changed)
			}
		}
	}
	if _, err := MarshalLink(nil, &linkpb.Message{Assign: &linkpb.Assign{Tasks: []*linkpb.Task{{Function: "\xff"}}}}); err == nil {
		t.Error("invalid UTF-8 was written")
	}
}
