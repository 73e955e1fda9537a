package retry

import (
	"context"
	"io"
	"iter"
	"math"
	"slices"
	"time"

	"google.golang.org/grpc"

	"reparto/gen/reason"
	pb "reparto/gen/reparto/v1"
	"reparto/internal/wire/loop"
)

// MaxSilence is after how long without a response a stream counts as broken. The balancer
// sends one every 15 s.
const MaxSilence = 45 * time.Second

// Watch yields the responses of a watch. If the stream breaks, or the balancer ends it
// because it is stopping, the token expired or the loop was too slow, Watch opens another one
// that continues after the last response, and skips outcomes that it has just yielded. Any
// other error is yielded last, as is that of ctx when it ends. Watch calls trouble with each
// error that does not end the watch, and modifies req.
func Watch(ctx context.Context, tasks pb.TaskServiceClient, req *pb.WatchTasksRequest, trouble func(error)) iter.Seq2[*pb.WatchTasksResponse, error] {
	return func(yield func(*pb.WatchTasksResponse, error) bool) {
		var last outcomes
		fresh := func(m *pb.WatchTasksResponse, err error) bool {
			return last.again(m.GetTask()) || yield(m, err)
		}
		if err := reopen(ctx, trouble, func() (bool, bool, error) { return watchOnce(ctx, tasks, req, fresh) }); err != nil {
			yield(nil, err)
		}
	}
}

// reopen calls read, which reads one stream, until that is complete or its loop was left. It
// returns the error of ctx, or one that another stream would end with too.
func reopen(ctx context.Context, trouble func(error), read func() (came, left bool, err error)) error {
	for pauses := newPauses(); ; {
		came, left, err := read()
		switch {
		case left:
			return nil
		case ended(ctx):
			return ctx.Err()
		case err == nil:
			return nil
		case came && reasonOf(err) == string(reason.TokenExpired): // the next call may have a new token
		case reasonOf(err) == string(reason.SendBlocked):
		case !temporary(err) && retryAfter(err) == 0:
			return err
		}
		trouble(err)
		if came {
			pauses.Reset()
		}
		if !loop.Sleep(ctx, pauseAfter(&pauses, err)) {
			return ctx.Err()
		}
	}
}

// watchOnce yields the responses of one stream. It reports whether one came, and whether
// the loop was left. A nil error means that all tasks have finished.
func watchOnce(
	ctx context.Context, tasks pb.TaskServiceClient, req *pb.WatchTasksRequest, yield func(*pb.WatchTasksResponse, error) bool,
) (came, left bool, err error) {
	ctx, cancel := context.WithCancel(ctx)
	defer cancel()
	silence := time.AfterFunc(MaxSilence, cancel)
	defer silence.Stop()
	stream, err := tasks.WatchTasks(ctx, req, grpc.MaxCallRecvMsgSize(math.MaxInt32))
	if err != nil {
		return false, false, err
	}
	for {
		m, err := stream.Recv()
		if err == io.EOF {
			return came, false, nil
		}
		if err != nil {
			return came, false, err
		}
		silence.Stop() // the loop may take as long as it likes
		came = true
		if !yield(m, nil) {
			return came, true, nil
		}
		req.AfterSeq = m.GetSeq()
		if len(req.TaskIds) > 0 && settled(m.GetTask()) {
			rest := slices.DeleteFunc(slices.Clone(req.TaskIds), func(id string) bool { return id == m.Task.TaskId })
			if len(rest) == 0 {
				return came, false, nil
			}
			req.TaskIds = rest
		}
		silence.Reset(MaxSilence)
	}
}

// settled reports whether a watch has nothing more to say about a task: it has its outcome, or does
// not exist.
func settled(t *pb.Task) bool {
	return t != nil && (t.GetState() == 0 || t.GetState() >= pb.TaskState_TASK_STATE_SUCCEEDED)
}

// outcomes remembers the last outcomes: after a break, the balancer sends those of the last
// seconds again.
type outcomes struct{ newer, older map[string]time.Time }

// maxOutcomes is the size at which newer becomes older.
const maxOutcomes = 1000

// again reports whether the task came before with the same outcome.
func (o *outcomes) again(t *pb.Task) bool {
	if t.GetFinishTime() == nil {
		return false
	}
	id, at := t.GetTaskId(), t.GetFinishTime().AsTime()
	if o.newer[id].Equal(at) || o.older[id].Equal(at) {
		return true
	}
	if o.newer == nil || len(o.newer) == maxOutcomes {
		o.newer, o.older = map[string]time.Time{}, o.newer
	}
	o.newer[id] = at
	return false
}
