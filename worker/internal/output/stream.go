// Package output keeps the data, log lines and progress of a worker's tasks until the balancer has
// acknowledged them. A handler adds items to its task's Stream, and the session's writer takes
// them from the Queue of all streams.
package output

import (
	"context"
	"fmt"
	"slices"
	"strings"
	"time"

	pb "reparto/gen/reparto/v1"
	"reparto/internal/text/clip"
)

const (
	// MaxItem is the contract's limit for data or a line, in bytes.
	MaxItem = 16 << 10
	// maxHeld is the contract's limit for the unacknowledged items of a task, in bytes.
	maxHeld = 256 << 10
	// itemBytes is what an item counts beside its content. So 1 MiB holds no more than the 16384
	// items that a frame may have.
	itemBytes        = 64
	progressInterval = 200 * time.Millisecond
)

// Stream is the output of one assignment. The mutex of its Queue guards it: Emit and Log lock it,
// and callers of the other methods hold it. The methods of a nil Stream do nothing.
type Stream struct {
	queue *Queue
	token uint64

	items  []*pb.OutputItem // not acknowledged; an item never changes
	sent   int              // how many of them this session has taken
	held   int              // their size
	last   uint64           // the number of the last item
	listed bool             // in queue.ready
	closed bool
	room   chan struct{} // closed when an Emit that waits should try again; nil if none waits

	dropped  int              // log lines since the last one that was kept
	progress *pb.TaskProgress // a report that waits for the end of pause, or for room
	pause    *time.Timer      // runs for progressInterval after a report was added
}

// Source is one call of a step's function, as the origin of data.
type Source struct {
	Step string
	// begun means that the stream has an item from it. The stream's mutex guards it.
	begun bool
}

// Emit adds a copy of data, whose source is nil outside steps. It blocks while the stream is full, and returns the
// cause if ctx ends meanwhile. After Close it drops the data.
func (s *Stream) Emit(ctx context.Context, from *Source, data []byte) error {
	if s == nil {
		return nil
	}
	item := &pb.OutputItem{Content: &pb.OutputItem_Data{Data: slices.Clone(data)}}
	if from != nil {
		item.Step = from.Step
	}
	for {
		room := s.addOrWait(from, item)
		if room == nil {
			return nil
		}
		select {
		case <-room:
		case <-ctx.Done():
			return context.Cause(ctx)
		}
	}
}

func (s *Stream) addOrWait(from *Source, item *pb.OutputItem) (room <-chan struct{}) {
	s.queue.Mu.Lock()
	defer s.queue.Mu.Unlock()
	switch {
	case s.closed:
		return nil
	case s.fits(size(item)):
		if from != nil {
			item.Begins, from.begun = !from.begun, true
		}
		s.add(item)
		return nil
	case s.room == nil:
		s.room = make(chan struct{})
	}
	return s.room
}

// Log adds each line of text. It never blocks: while the stream is full it drops lines, and a
// later line has their number.
func (s *Stream) Log(text string) {
	if s == nil {
		return
	}
	for line := range strings.SplitSeq(strings.TrimSuffix(text, "\n"), "\n") {
		s.addOrDrop(logItem(clip.Valid(strings.TrimSuffix(line, "\r"), MaxItem)))
	}
}

func (s *Stream) addOrDrop(item *pb.OutputItem) {
	s.queue.Mu.Lock()
	defer s.queue.Mu.Unlock()
	switch {
	case s.closed:
	case s.dropped == 0 && s.fits(size(item)):
		s.add(item)
	default:
		s.dropped++
	}
}

func logItem(line string) *pb.OutputItem {
	// The clone does not keep the rest of a longer text in memory.
	return &pb.OutputItem{Content: &pb.OutputItem_Log{Log: strings.Clone(line)}}
}

// Progress adds a report, at once or, if the last one was recent, later. A report that waits is
// replaced by a newer one.
func (s *Stream) Progress(percent float64, message string) {
	if s != nil && !s.closed {
		s.progress = &pb.TaskProgress{Percent: percent, Message: message}
		s.addDeferred()
	}
}

// addDeferred adds the count of dropped lines and the progress that waits, if there is room for
// them or the stream is closed.
func (s *Stream) addDeferred() {
	if s.dropped > 0 && (s.closed || s.fits(MaxItem+itemBytes)) {
		s.add(logItem(fmt.Sprintf("[%d log lines were dropped: they came faster than the balancer stored them]", s.dropped)))
		s.dropped = 0
	}
	if s.progress == nil || !s.closed && (s.pause != nil || !s.fits(len(s.progress.GetMessage())+itemBytes)) {
		return
	}
	s.add(&pb.OutputItem{Content: &pb.OutputItem_Progress{Progress: s.progress}})
	if s.progress = nil; !s.closed {
		s.pause = time.AfterFunc(progressInterval, s.endPause)
	}
}

func (s *Stream) endPause() {
	s.queue.Mu.Lock()
	defer s.queue.Mu.Unlock()
	s.pause = nil
	s.addDeferred()
}

// Close ends the stream after its handler has returned, and returns the number of its last item.
func (s *Stream) Close() (last uint64) {
	if s == nil {
		return 0
	}
	s.closed = true
	if s.pause != nil {
		s.pause.Stop()
	}
	s.addDeferred()
	s.wakeEmitters()
	return s.last
}

// Acknowledge deletes the items up to this number.
func (s *Stream) Acknowledge(number uint64) {
	if s == nil {
		return
	}
	n := 0
	for ; n < len(s.items) && s.items[n].GetNumber() <= number; n++ {
		s.held -= size(s.items[n])
	}
	clear(s.items[:n])
	s.items, s.sent = s.items[n:], max(s.sent-n, 0)
	s.addDeferred()
	s.wakeEmitters()
}

// Rewind makes a new session send all items that are not acknowledged.
func (s *Stream) Rewind() {
	if s != nil {
		s.sent = 0
		s.queue.list(s)
	}
}

func (s *Stream) fits(size int) bool { return s.held+size <= maxHeld }

func (s *Stream) add(item *pb.OutputItem) {
	s.last++
	item.Number = s.last
	s.items, s.held = append(s.items, item), s.held+size(item)
	s.queue.list(s)
}

func (s *Stream) wakeEmitters() {
	if s.room != nil {
		close(s.room)
		s.room = nil
	}
}

func size(item *pb.OutputItem) int {
	content := len(item.GetData()) + len(item.GetLog()) + len(item.GetProgress().GetMessage())
	return content + len(item.GetStep()) + itemBytes
}
