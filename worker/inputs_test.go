package worker

import (
	"context"
	"errors"
	"io"
	"strings"
	"testing"

	"reparto/gen/reason"
	pb "reparto/gen/reparto/v1"
	"reparto/worker/internal/failure"
)

func TestChildID_AnyParent_IsShortAndUnreserved(t *testing.T) {
	for parent, want := range map[string]string{
		"upload-7": "upload-7:x", "a@finish-1": "a:finish-1:x",
		strings.Repeat("p", 128): strings.Repeat("p", 31) + "-59c6e1959791649ab87e4d3b85bf11e3:x",
	} {
		if got := (Task{ID: parent}).ChildID("x"); got != want {
			t.Errorf("%s; want %s", got, want)
		}
	}
}

func TestInputsJSON_InputWithoutAValue_FailsTheTask(t *testing.T) {
	for want, in := range map[reason.Reason]Input{
		reason.InvalidPayload:   {ID: "a", Result: []byte(`"text"`)},
		reason.DependencyFailed: {ID: "a", Failure: &InputFailure{State: "EXPIRED"}},
	} {
		values, err := InputsJSON[int](Task{Inputs: []Input{{Result: []byte("1")}, in}})
		if values != nil || err == nil || failure.Combine(err).Reason != string(want) {
			t.Errorf("%v, %v; want %s", values, err, want)
		}
	}
}

func TestWithInputs_TooLargeForMemory_OnlyAStreamHandlerRuns(t *testing.T) {
	inputs := []*pb.Input{{Result: []byte("small")}, {ResultDownload: &pb.Download{SizeBytes: minInputBytes + 1}}}
	first := func(ctx context.Context, t Task) ([]byte, error) {
		body := t.Inputs[0].Open(ctx)
		content, err := io.ReadAll(body)
		return content, errors.Join(err, body.Close())
	}
	if _, err := new(blobs).withInputs(first, inputs, false)(t.Context(), Task{}); err == nil || failure.Combine(err).Reason != string(reason.PayloadTooLargeForWorker) {
		t.Errorf("a Handler: %v", err)
	}
	if got, err := new(blobs).withInputs(first, inputs, true)(t.Context(), Task{}); err != nil || string(got) != "small" {
		t.Errorf("a StreamHandler: %q, %v", got, err)
	}
}
