package link

import (
	"bytes"
	"slices"

	linkpb "reparto/gen/reparto/link/v1"
	"reparto/internal/engine/dispatch"
	"reparto/internal/engine/output"
	"reparto/internal/wire/loop"
)

// The output of a foreign task goes to its owner, and the owner's acknowledgements to its worker.

// maxMessageItems is how many items of output a Results has.
const maxMessageItems = 4096

// emitted is output that the worker of a foreign task has sent.
type emitted struct {
	number uint64       // in Link.running
	worker output.Acker // nil: there is no output, and the task's Transit must shed its items
	dispatch.Output
}

// Output implements dispatch.OutputWaiter.
func (o *outcomes) Output(number uint64, out dispatch.Output, worker output.Acker) {
	out.Items = slices.Clone(out.Items)
	o.mu.Lock()
	o.emitted = append(o.emitted, emitted{number, worker, out})
	o.mu.Unlock()
	loop.Wake(o.ready)
}

// keepOutput keeps output until the owners acknowledge it. The caller holds l.mu.
func (l *Link) keepOutput(all []emitted) {
	for _, e := range all {
		found := l.running.Find(e.number)
		if found == nil {
			continue
		}
		f := *found
		if f.transit == nil {
			f.transit = l.newTransit(f)
		}
		if e.worker == nil {
			f.transit.Shed()
		} else {
			f.transit.Add(e.worker, e.Token, e.Items)
		}
		f.queueOutput()
	}
}

// newTransit returns the Transit for the output of a running task.
func (l *Link) newTransit(f *foreign) *output.Transit {
	if !f.streams {
		return l.backend.Outputs().NewTransit()
	}
	number := f.number
	return l.backend.Outputs().NewPieceTransit(func() { l.outcomes.Output(number, dispatch.Output{}, nil) })
}

// queueOutput has the next Results look for output of the task.
func (f *foreign) queueOutput() {
	if f.owner.emitting == nil {
		f.owner.emitting = map[uint64]struct{}{}
	}
	f.owner.emitting[f.token] = struct{}{}
}

// resendOutput sends all output again that was not acknowledged.
func (f *foreign) resendOutput() {
	if f.transit != nil {
		f.transit.Rewind()
		f.queueOutput()
	}
}

// dropOutput frees the output of a task that is deleted.
func (f *foreign) dropOutput() {
	if f.transit != nil {
		f.transit.Close()
		f.transit = nil
	}
}

// sendOutput sends all unsent output, and reports whether it could.
func (o *owner) sendOutput() bool {
	for len(o.emitting) > 0 {
		m := &linkpb.Results{Conversation: o.conversation, Number: o.sent + 1, Seen: o.seen}
		if o.fillOutput(m); len(m.Output) == 0 {
			break
		}
		if !o.l.send(o.address, &linkpb.Message{Results: m}) {
			return false
		}
		o.sent++
		for _, out := range m.Output {
			o.tasks[out.Token].transit.Sent(len(out.Items))
		}
	}
	return true
}

// fillOutput adds as much unsent output as fits into a message.
func (o *owner) fillOutput(m *linkpb.Results) {
	items, size := 0, 0
	for token := range o.emitting {
		f := o.tasks[token]
		if f == nil || f.transit == nil || len(f.transit.Unsent()) == 0 {
			delete(o.emitting, token)
			continue
		}
		out := &linkpb.Output{Token: token, Offer: f.share.offer.Id}
		m.Output = append(m.Output, out)
		for _, it := range f.transit.Unsent() {
			out.Items = append(out.Items, &linkpb.OutputItem{
				Number: it.Number, Kind: uint32(it.Kind), Body: it.Body, Step: it.Step, Begins: it.Begins,
			})
			if items, size = items+1, size+len(it.Body)+len(it.Step); items == maxMessageItems || size >= dispatch.MaxFrameBytes {
				return
			}
		}
	}
}

// outputAcknowledged passes acknowledgements of the owner on to the workers.
func (o *owner) outputAcknowledged(acks []*linkpb.OutputAck) {
	for _, a := range acks {
		if f := o.tasks[a.Token]; f != nil && f.transit != nil {
			f.transit.Ack(a.Number)
		}
	}
}

// outputFromWire converts output. Items that this version does not allow become marks.
func outputFromWire(from *linkpb.Output) dispatch.Output {
	o := dispatch.Output{Token: from.Token, Items: make([]output.Item, len(from.Items))}
	for i, it := range from.Items {
		if o.Items[i].Number = it.Number; it.Kind > uint32(output.Mark) && it.Kind <= uint32(output.Progress) && len(it.Body) <= output.MaxItem {
			o.Items[i].Kind, o.Items[i].Body = output.Kind(it.Kind), bytes.Clone(it.Body) // it may be part of a large message
			o.Items[i].SetStep(it.Step, it.Begins)
		}
	}
	return o
}

func outputAcksToWire(acks []dispatch.OutputAck) (list []*linkpb.OutputAck) {
	for _, a := range acks {
		list = append(list, &linkpb.OutputAck{Token: a.Token, Number: a.Number})
	}
	return list
}
