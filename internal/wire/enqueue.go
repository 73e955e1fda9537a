package wire

import pb "reparto/gen/reparto/v1"

func hintOfEnqueueRequest(tasks []*pb.EnqueueTask) int {
	n := baseHint
	for _, t := range tasks {
		n += taskHint + hintOfEnqueueTask(t)
	}
	return n
}

func (w *writer) enqueueRequest(tasks []*pb.EnqueueTask) {
	for _, t := range tasks {
		hint := hintOfEnqueueTask(t)
		at := w.open(1, hint)
		w.enqueueTask(t)
		w.close(at, hint)
	}
}

func (d *decoder) enqueueRequest(previous []*pb.EnqueueTask) []*pb.EnqueueTask {
	tasks := previous[:0]
	var fresh slab[pb.EnqueueTask]
	for d.more() {
		tag, _, v := d.field()
		switch tag {
		case 1<<3 | bytes:
			t := fresh.reuse(previous[:cap(previous)], len(tasks))
			d.setTaskSize(v)
			d.enqueueTask(t, v)
			tasks = append(tasks, t)
		default:
			d.useLibrary = true
			return nil
		}
	}
	return tasks
}

func hintOfEnqueueTask(t *pb.EnqueueTask) int {
	return 12 + len(t.Function) + len(t.Payload) + len(t.GetText()) + len(t.TaskId) + len(t.Key) + hintOfMap(t.Metadata)
}

func (w *writer) enqueueTask(t *pb.EnqueueTask) {
	w.string(1, t.Function)
	w.bytes(2, t.Payload)
	if t.OptionalText != nil {
		w.text(3, t.GetText())
	}
	w.string(4, t.TaskId)
	w.entries(5, t.Metadata)
	putMessage(w, 6, t.RunAt)
	putMessage(w, 7, t.Delay)
	w.varint(8, uint64(t.Priority))
	w.varint(9, uint64(t.MaxAttempts))
	putMessage(w, 10, t.Backoff)
	putMessage(w, 11, t.AttemptTimeout)
	putMessage(w, 12, t.ExpireTime)
	putMessage(w, 13, t.TimeToLive)
	putMessage(w, 14, t.Retention)
	w.bool(15, t.FreshId)
	w.highString(30, t.Key)
	w.useLibrary = w.useLibrary || t.PayloadRef != "" || t.OnFinish != nil // fields above 15, and rare
}

func (d *decoder) enqueueTask(t *pb.EnqueueTask, b []byte) {
	for len(b) > 0 {
		tag, n, v, rest := next(b)
		switch tag {
		case 1<<3 | bytes:
			t.Function = d.interned(v)
		case 2<<3 | bytes:
			t.Payload = d.payload(v)
		case 3<<3 | bytes:
			t.OptionalText = &pb.EnqueueTask_Text{Text: d.string(v)}
		case 4<<3 | bytes:
			t.TaskId = d.string(v)
		case 5<<3 | bytes:
			d.entry(&t.Metadata, v)
		case 6<<3 | bytes:
			mergeMessage(d, &t.RunAt, v)
		case 7<<3 | bytes:
			mergeMessage(d, &t.Delay, v)
		case 8<<3 | varint:
			t.Priority = int32(n)
		case 9<<3 | varint:
			t.MaxAttempts = int32(n)
		case 10<<3 | bytes:
			mergeMessage(d, &t.Backoff, v)
		case 11<<3 | bytes:
			mergeMessage(d, &t.AttemptTimeout, v)
		case 12<<3 | bytes:
			mergeMessage(d, &t.ExpireTime, v)
		case 13<<3 | bytes:
			mergeMessage(d, &t.TimeToLive, v)
		case 14<<3 | bytes:
			mergeMessage(d, &t.Retention, v)
		case 15<<3 | varint:
			t.FreshId = n != 0
		case 30<<3 | bytes:
			t.Key, rest = d.highString(b)
		default:
			d.useLibrary = true
			return
		}
		b = rest
	}
}

func hintOfEnqueueResponse(results []*pb.Enqueued) int {
	n := baseHint
	var errors errorHints
	for _, e := range results {
		n += taskHint + len(e.TaskId) + errors.of(e.Error)
	}
	return n
}

func (w *writer) enqueueResponse(results []*pb.Enqueued) {
	var errors errorHints
	for _, e := range results {
		hint := 4 + len(e.TaskId) + errors.of(e.Error)
		at := w.open(1, hint)
		w.string(1, e.TaskId)
		w.bool(2, e.Existed)
		w.error(3, e.Error)
		w.varint(4, uint64(e.State))
		putMessage(w, 5, e.RunAt)
		w.close(at, hint)
	}
}

func (d *decoder) enqueueResponse() (results []*pb.Enqueued) {
	var fresh slab[pb.Enqueued]
	for d.more() {
		tag, _, v := d.field()
		switch tag {
		case 1<<3 | bytes:
			e := fresh.next()
			d.setTaskSize(v)
			d.enqueued(e, v)
			results = append(results, e)
		default:
			d.useLibrary = true
			return nil
		}
	}
	return results
}

func (d *decoder) enqueued(e *pb.Enqueued, b []byte) {
	for len(b) > 0 {
		tag, n, v, rest := next(b)
		b = rest
		switch tag {
		case 1<<3 | bytes:
			e.TaskId = d.string(v)
		case 2<<3 | varint:
			e.Existed = n != 0
		case 3<<3 | bytes:
			d.error(&e.Error, v)
		case 4<<3 | varint:
			e.State = pb.TaskState(n)
		case 5<<3 | bytes:
			mergeMessage(d, &e.RunAt, v)
		default:
			d.useLibrary = true
			return
		}
	}
}
