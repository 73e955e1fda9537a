package main

import (
	"context"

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

// openSDKFunc sends a slot's next task from the done function of the previous one, which
// requires SubmitNext.
func openSDKFunc(ctx context.Context, c config, onResult resultFunc) (way, error) {
	sdk, err := client.Dial(c.Address)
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

// workSDK runs a worker with the SDK's defaults, apart from its slots.
func workSDK(ctx context.Context, c config, ready func()) error {
	conn, err := dial(c.Address)
	if err != nil {
		return err
	}
	defer conn.Close()
	return worker.Run(ctx, conn, worker.Handlers{
		function: func(_ context.Context, t worker.Task) ([]byte, error) {
			c.starts.add()
			return t.Payload, nil
		},
	}, worker.Options{Slots: c.Slots, OnRegistered: func(worker.Registration) { ready() }})
}
