package link

import (
	linkpb "reparto/gen/reparto/link/v1"
	"reparto/internal/core/task"
	"reparto/internal/engine/dispatch"
)

// inputsToWire converts the inputs of an assignment. A result in the blob store travels as its
// URL, so the peer needs no access to that store.
func inputsToWire(inputs []dispatch.Input) (list []*linkpb.Input) {
	for i := range inputs {
		in := &inputs[i]
		to := &linkpb.Input{TaskId: in.TaskID, State: int32(in.State), Result: in.Result, Name: in.Name, Digest: in.Digest}
		to.EndUs, to.Unseen = task.EndMicros(in.Ended), in.Unseen
		to.ResultJsonString = in.JSONString
		if d := in.Download; d != nil {
			to.ResultBlob, to.ResultUrl, to.ResultHeaders = blobToWire(d.Blob), d.URL, d.Header
		}
		if f := in.Failure; f != nil {
			to.Failure = &linkpb.Failure{Reason: f.Reason, Message: f.Message}
		}
		list = append(list, to)
	}
	return list
}

func inputsFromWire(list []*linkpb.Input) (inputs []dispatch.Input) {
	for _, w := range list {
		in := dispatch.Input{Name: w.Name, Digest: w.Digest, Input: task.Input{
			TaskID: w.TaskId, State: task.State(w.State), Result: w.Result, Blob: blobFromWire(w.ResultBlob), Failure: failureFromWire(w.Failure),
		}}
		in.Ended, in.Unseen = endFromWire(w.GetEndUs()), w.GetUnseen()
		in.JSONString = w.GetResultJsonString()
		if in.Blob != nil {
			in.Download = &dispatch.Download{URL: w.ResultUrl, Header: w.ResultHeaders, Blob: in.Blob}
		}
		inputs = append(inputs, in)
	}
	return inputs
}
