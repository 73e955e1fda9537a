package dispatch

import (
	"fmt"
	"testing"
	"time"
)

func newSendQueue() *sendQueue { return &sendQueue{ready: make(chan struct{}, 1)} }

func (o *sendQueue) fill(n, size int) {
	for range n {
		token := o.assigned + o.assignedLarge
		o.stage(Assignment{TaskID: fmt.Sprint(token), Token: token, Payload: make([]byte, size)})
		o.putAssignments()
	}
	o.signal()
}

// frames takes all frames, checks the order of the assignments, and returns the frames'
// lengths.
func (o *sendQueue) frames(t *testing.T) []int {
	t.Helper()
	var sizes []int
	var f Frame
	seen := uint64(0)
	for o.take(&f) {
		sizes = append(sizes, len(f.Assign))
		for _, a := range f.Assign {
			if a.Token != seen {
				t.Fatalf("assignment %d came when %d was due", a.Token, seen)
			}
			seen++
		}
	}
	return sizes
}

func TestFrame_ManyAssignments_AreSplit(t *testing.T) {
	fits := (MaxFrameBytes - 4*assignmentOverhead) / 4
	for _, c := range []struct {
		what    string
		n, size int
		want    []int
	}{
		{"one under the limit", 255, 10, []int{255}},
		{"the limit", 256, 10, []int{256}},
		{"one over the limit", 257, 10, []int{256, 1}},
		{"three frames", 600, 10, []int{256, 256, 88}},
		{"a megabyte", 4, fits, []int{4}},
		{"a byte over", 4, fits + 1, []int{3, 1}},
		{"each larger than a frame", 3, MaxFrameBytes + 1, []int{1, 1, 1}},
	} {
		o := newSendQueue()
		o.fill(c.n, c.size)
		if got := o.frames(t); fmt.Sprint(got) != fmt.Sprint(c.want) {
			t.Errorf("%s: %d tasks of %d bytes went in frames of %v, want %v", c.what, c.n, c.size, got, c.want)
		}
	}
}

// Large assignments are sent one per frame, alternating with frames of small ones.
func TestFrame_LargeAndSmallAssignments_Alternate(t *testing.T) {
	o := newSendQueue()
	o.fill(1, 10)
	o.fill(3, 2*MaxFrameBytes)
	o.fill(2, largeBytes)
	o.fill(300, 10)
	var got []string
	var f Frame
	for o.take(&f) {
		large := 0
		for _, a := range f.Assign {
			if len(a.Payload) > largeBytes {
				large++
			}
		}
		got = append(got, fmt.Sprint(large, "+", len(f.Assign)-large))
		select {
		case <-o.ready:
		default:
			if len(o.large) > 0 || o.head < len(o.pending) {
				t.Fatalf("nothing tells the writer of the rest after %q", got)
			}
		}
	}
	if want := "[0+256 1+0 0+47 1+0 1+0]"; fmt.Sprint(got) != want {
		t.Errorf("frames of large and small ones %v, want %s", got, want)
	}
}

// The cancel of a large assignment waits for it, although small ones are sent earlier.
func TestCancel_LargeAssignmentPending_IsSentAfterIt(t *testing.T) {
	o := newSendQueue()
	o.fill(1, 10)
	o.fill(1, 2*MaxFrameBytes)
	o.putCancel(Cancel{Token: 1})
	o.putDrain(time.Second)
	var f Frame
	if !o.take(&f) || len(f.Assign) != 1 || len(f.Cancel) != 0 || f.Drain {
		t.Fatalf("the first frame is %d assignments, %v, drain %v; want the small one", len(f.Assign), f.Cancel, f.Drain)
	}
	if !o.take(&f) || len(f.Assign) != 1 || len(f.Cancel) != 1 || !f.Drain {
		t.Fatalf("the second frame is %d assignments, %v, drain %v; want the large one and all that is about it", len(f.Assign), f.Cancel, f.Drain)
	}
}

func TestCancel_AssignmentPending_IsSentAfterIt(t *testing.T) {
	o := newSendQueue()
	o.fill(256, 1)
	o.putCancel(Cancel{Token: 0})
	o.fill(256, 1)
	o.putCancel(Cancel{Token: 300})
	o.putCancel(Cancel{Token: 511})
	var f Frame
	sent := uint64(0)
	for n, want := range []int{1, 2} {
		if !o.take(&f) {
			t.Fatalf("no frame %d", n)
		}
		sent += uint64(len(f.Assign))
		for _, c := range f.Cancel {
			if c.Token >= sent {
				t.Fatalf("frame %d cancels %d, but only %d were assigned", n, c.Token, sent)
			}
		}
		if len(f.Cancel) != want {
			t.Fatalf("frame %d has %d cancels, want %d", n, len(f.Cancel), want)
		}
	}
	if o.take(&f) {
		t.Fatalf("something is left: %+v", f)
	}
}

func TestDrain_AssignmentsPending_IsSentLast(t *testing.T) {
	o := newSendQueue()
	o.fill(300, 1)
	o.putDrain(3 * time.Second)
	var f Frame
	if !o.take(&f) || f.Drain {
		t.Fatalf("first frame has drain=%v with 44 assignments to come", f.Drain)
	}
	select {
	case <-o.ready:
	default:
		t.Fatal("nothing tells the writer of the second frame")
	}
	if !o.take(&f) || !f.Drain || len(f.Assign) != 44 || f.ReconnectAfter != 3*time.Second {
		t.Fatalf("second frame %d assignments, drain %v after %v; want 44, true after 3s", len(f.Assign), f.Drain, f.ReconnectAfter)
	}
	if o.take(&f) {
		t.Fatalf("the notice came twice: %+v", f)
	}
}

// If the writer never catches up, the send queue must not use more memory than its largest
// content needs.
func TestSendQueue_Backlog_ReusesMemory(t *testing.T) {
	o := newSendQueue()
	o.fill(2*MaxFrameTasks, 1)
	var f Frame
	next := uint64(0)
	for range 1000 {
		o.fill(MaxFrameTasks, 1)
		if !o.take(&f) || len(f.Assign) != MaxFrameTasks {
			t.Fatalf("a frame of %d, want %d", len(f.Assign), MaxFrameTasks)
		}
		for _, a := range f.Assign {
			if a.Token != next {
				t.Fatalf("assignment %d came when %d was due", a.Token, next)
			}
			next++
		}
	}
	if n := cap(o.pending); n > 16*MaxFrameTasks {
		t.Errorf("the send queue has grown to %d entries for %d that wait", n, len(o.pending)-o.head)
	}
}

func TestSendQueue_FrameTaken_ReleasesPayloads(t *testing.T) {
	o := newSendQueue()
	o.fill(300, 1)
	var f Frame
	o.take(&f)
	o.take(&f)
	o.take(&f)
	for _, held := range [][]Assignment{f.Assign[:cap(f.Assign)], o.pending[:cap(o.pending)]} {
		for i, a := range held {
			if a.Payload != nil {
				t.Fatalf("payload %d of an earlier frame is still held", i)
			}
		}
	}
}

// Acknowledgements get a frame of their own only for a reason.
func TestAcks_FewPending_AreSentWithNextFrame(t *testing.T) {
	now := time.Now()
	few := make([]uint64, ackBatch-1)
	for _, c := range []struct {
		what string
		do   func(*sendQueue)
		want bool
	}{
		{"one, alone", func(o *sendQueue) { o.putAcks([]uint64{1}, 9) }, false},
		{"as many as may wait", func(o *sendQueue) { o.putAcks(few, 0) }, false},
		{"one more than may wait", func(o *sendQueue) { o.putAcks(few, 0); o.putAcks([]uint64{1}, 0) }, true},
		{"about as much as may wait", func(o *sendQueue) { o.putAcks([]uint64{1}, ackBatchBytes-1) }, false},
		{"about more than may wait", func(o *sendQueue) { o.putAcks([]uint64{1}, ackBatchBytes-1); o.putAcks([]uint64{2}, 1) }, true},
		{"with an assignment", func(o *sendQueue) { o.putAcks([]uint64{1}, 9); o.fill(1, 9) }, true},
		{"at the next look at the session", func(o *sendQueue) { o.putAcks([]uint64{1}, 9); o.beat(now, time.Hour, true) }, true},
		{"before the worker leaves", func(o *sendQueue) { o.putAcks([]uint64{1}, 9); o.putDrain(0) }, true},
		{"before a worker leaves that is sent away", func(o *sendQueue) { o.putAcks([]uint64{1}, 9); o.putLeave() }, true},
		{"after it said that it would leave", func(o *sendQueue) {
			o.putDrain(0)
			o.take(&Frame{})
			<-o.ready
			o.putAcks([]uint64{1}, 9)
		}, true},
	} {
		o := newSendQueue()
		o.since = now
		c.do(o)
		select {
		case <-o.ready:
			if !c.want {
				t.Errorf("%s: the writer is woken", c.what)
			}
		default:
			if c.want {
				t.Errorf("%s: the writer is not woken", c.what)
			}
		}
		var f Frame
		if got := o.take(&f); got != c.want || got != (len(f.Acked) > 0) {
			t.Errorf("%s: a frame %v, with %d acknowledgements; want one: %v", c.what, got, len(f.Acked), c.want)
		}
		if c.want && (o.acks.due || o.acks.bytes != 0 || len(o.acks.tokens) != 0) {
			t.Errorf("%s: what was sent is still there", c.what)
		}
	}
}

// Metadata count too: a frame must stay below the receive limit of a worker's library.
func TestFrame_Metadata_CountsAsBytes(t *testing.T) {
	o := newSendQueue()
	for i := range 256 {
		o.stage(Assignment{Token: uint64(i), Metadata: map[string]string{"k": string(make([]byte, 16<<10))}})
	}
	o.putAssignments()
	for _, n := range o.frames(t) {
		if n > MaxFrameBytes/(16<<10) {
			t.Errorf("a frame of %d tasks with metadata of 16 KiB each", n)
		}
	}
}

func TestFrame_ManyCancelsAndAcks_AreSplit(t *testing.T) {
	const cancels, acks = 3*MaxFrameCancels + 1, 2*MaxFrameAcks + 1
	o := newSendQueue()
	o.fill(1, largeBytes+1) // sent alone, with as many
	for i := range cancels {
		o.putCancel(Cancel{Token: uint64(i)})
	}
	tokens := make([]uint64, acks)
	for i := range tokens {
		tokens[i] = uint64(i)
	}
	o.putAcks(tokens, 0)
	var f Frame
	cancelled, acked := 0, 0
	for frames := 0; cancelled < cancels || acked < acks; frames++ {
		select {
		case <-o.ready:
		default:
			t.Fatalf("nobody was woken after %d frames, %d cancels and %d acks", frames, cancelled, acked)
		}
		if !o.take(&f) || len(f.Cancel) > MaxFrameCancels || len(f.Acked) > MaxFrameAcks {
			t.Fatalf("frame %d has %d cancels and %d acks", frames, len(f.Cancel), len(f.Acked))
		}
		for i := range f.Cancel {
			if f.Cancel[i].Token != uint64(cancelled+i) {
				t.Fatalf("cancel %d came when %d was due", f.Cancel[i].Token, cancelled+i)
			}
		}
		for i := range f.Acked {
			if f.Acked[i] != uint64(acked+i) {
				t.Fatalf("ack %d came when %d was due", f.Acked[i], acked+i)
			}
		}
		cancelled, acked = cancelled+len(f.Cancel), acked+len(f.Acked)
	}
}
