package retry

import (
	"cmp"
	"context"
	"errors"
	"io"
	"math"
	"time"

	"google.golang.org/grpc"
	"google.golang.org/grpc/codes"
	"google.golang.org/grpc/status"

	pb "reparto/gen/reparto/v1"
)

// Output passes the responses of ReadOutput to yield, until that returns false or they are
// complete. It opens another stream where Watch does, and continues after the last response. It
// calls trouble with each error that it does not return, and modifies req.
func Output(ctx context.Context, tasks pb.TaskServiceClient, req *pb.ReadOutputRequest, yield func(*pb.ReadOutputResponse) bool, trouble func(error)) error {
	return reopen(ctx, trouble, func() (bool, bool, error) { return outputOnce(ctx, tasks, req, yield) })
}

func outputOnce(ctx context.Context, tasks pb.TaskServiceClient, req *pb.ReadOutputRequest, yield func(*pb.ReadOutputResponse) bool) (came, left bool, _ error) {
	ctx, cancel := context.WithCancel(ctx)
	defer cancel()
	silence := time.AfterFunc(MaxSilence, cancel)
	defer silence.Stop()
	stream, err := tasks.ReadOutput(ctx, req, grpc.MaxCallRecvMsgSize(math.MaxInt32))
	if err != nil {
		return false, false, err
	}
	for {
		m, err := stream.Recv()
		switch {
		case errors.Is(err, io.EOF) && req.GetFollow():
			return came, false, status.Error(codes.Unavailable, "the stream ended before the task")
		case errors.Is(err, io.EOF):
			return came, false, nil
		case err != nil:
			return came, false, err
		}
		silence.Stop() // the loop may take as long as it likes
		came = true
		if !yield(m) || m.GetTask() != nil {
			return came, true, nil
		}
		req.After = cmp.Or(m.GetPosition(), req.GetAfter())
		silence.Reset(MaxSilence)
	}
}
