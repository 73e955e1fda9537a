package main

import (
	"context"
	"fmt"
	"sync"

	"google.golang.org/grpc"

	"reparto/client"
	pb "reparto/gen/reparto/v1"
	"reparto/worker"
)

// dial connects with the settings of Reparto's commands.
func dial(address string) (*grpc.ClientConn, error) {
	return grpc.NewClient(address, worker.DialOptions(nil)...)
}

func openUnary(_ context.Context, c config, _ resultFunc) (way, error) {
	conn, err := dial(c.Address)
	if err != nil {
		return way{}, err
	}
	tasks := pb.NewTaskServiceClient(conn)
	return way{
		call: func(ctx context.Context, _ int, payload []byte) ([]byte, error) {
			resp, err := tasks.Submit(ctx, &pb.SubmitRequest{Function: function, Payload: payload})
			return resp.GetResult(), err
		},
		close: func() { _ = conn.Close() },
	}, nil
}

// A frame has at most frameTasks tasks and frameBytes bytes, but always at least one
// task.
const (
	frameTasks = 256
	frameBytes = 1 << 20
)

// openFramed uses the raw stream. Each frame contains the waiting tasks, whose numbers
// are the slots.
func openFramed(ctx context.Context, c config, onResult resultFunc) (way, error) {
	conn, err := dial(c.Address)
	if err != nil {
		return way{}, err
	}
	ctx, cancel := context.WithCancel(ctx)
	stream, err := pb.NewTaskServiceClient(conn).SubmitStream(ctx)
	if err != nil {
		cancel()
		return way{}, err
	}
	out := newQueue[*pb.StreamTask]()
	var wg sync.WaitGroup
	both := func(do func() error) {
		wg.Go(func() {
			if err := do(); err != nil && ctx.Err() == nil {
				onResult(-1, nil, err)
			}
		})
	}
	both(func() error {
		return out.drain(ctx, min(frameTasks, max(1, frameBytes/(c.Size+1))), func(tasks []*pb.StreamTask) error {
			return stream.Send(&pb.SubmitStreamRequest{Tasks: tasks})
		})
	})
	both(func() error {
		for {
			frame, err := stream.Recv()
			if err != nil {
				return err
			}
			for _, o := range frame.Outcomes {
				onResult(int(o.Number), o.Result, failure(o))
			}
		}
	})
	return way{
		send: func(slot int, payload []byte) error {
			out.put(&pb.StreamTask{Number: uint64(slot), Function: function, Payload: payload})
			return nil
		},
		close: func() {
			cancel()
			wg.Wait()
			_ = conn.Close()
		},
	}, nil
}

// openBlocking uses the raw stream with one blocked goroutine for each call. An SDK's
// Submit can't be cheaper.
func openBlocking(ctx context.Context, c config, onResult resultFunc) (way, error) {
	type answer struct {
		result []byte
		err    error
	}
	answers := make([]chan answer, c.InFlight)
	for i := range answers {
		answers[i] = make(chan answer, 1)
	}
	w, err := openFramed(ctx, c, func(slot int, result []byte, err error) {
		if slot < 0 {
			onResult(slot, result, err)
			return
		}
		answers[slot] <- answer{result, err}
	})
	call := func(ctx context.Context, slot int, payload []byte) ([]byte, error) {
		if err := w.send(slot, payload); err != nil {
			return nil, err
		}
		select {
		case a := <-answers[slot]:
			return a.result, a.err
		case <-ctx.Done():
			return nil, ctx.Err()
		}
	}
	return way{call: call, close: w.close}, err
}

func failure(o *pb.StreamOutcome) error {
	if o.Error == nil && o.Failure == nil {
		return nil
	}
	return fmt.Errorf("no result: %v %v", o.Error, o.Failure)
}

func openSDK(_ context.Context, c config, _ resultFunc) (way, error) {
	sdk, err := client.Dial(c.Address)
	if err != nil {
		return way{}, err
	}
	return way{
		call: func(ctx context.Context, _ int, payload []byte) ([]byte, error) {
			out, err := sdk.Submit(ctx, client.Task{Function: function, Payload: payload})
			return out.Result, err
		},
		close: func() { _ = sdk.Close() },
	}, nil
}

// openSDKFunc allows an open loop as many tasks in flight as it has slots. A closed
// loop sends a slot's next task from the done function of the previous one, which
// requires SubmitNext.
func openSDKFunc(ctx context.Context, c config, onResult resultFunc) (way, error) {
	sdk, err := client.Dial(c.Address, client.WithMaxInFlight(openSlots))
	if err != nil {
		return way{}, err
	}
	return way{
		send: func(slot int, payload []byte) error {
			sdk.SubmitNext(ctx, client.Task{Function: function, Payload: payload}, func(out client.Outcome, err error) {
				onResult(slot, out.Result, err)
			})
			return nil
		},
		close: func() { _ = sdk.Close() },
	}, nil
}

// workSDK runs a worker with the SDK's defaults.
func workSDK(ctx context.Context, c config, ready func()) error {
	conn, err := dial(c.Address)
	if err != nil {
		return err
	}
	defer conn.Close()
	return worker.Run(ctx, conn, worker.Handlers{
		function: func(ctx context.Context, t worker.Task) ([]byte, error) {
			spend(ctx, c.Takes)
			return t.Payload, nil
		},
	}, worker.Options{OnRegistered: func(worker.Registration) { ready() }})
}
