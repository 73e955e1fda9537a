package worker_test

import (
	"context"
	"errors"
	"fmt"
	"time"

	"reparto/worker"
	"reparto/worker/workertest"
)

// chat answers messages until none comes for an hour.
func chat(ctx context.Context, _ worker.Task, user string) (string, error) {
	for turn := range 100 {
		patient := worker.WithWaitTimeout(ctx, time.Hour)
		text, err := worker.ReceiveJSON[string](patient, fmt.Sprint("message/", turn), "message")
		if errors.Is(err, worker.ErrWaitTimeout) {
			return "idle", nil
		} else if err != nil {
			return "", err
		}
		options := worker.StepOptions{Attempts: 5, Timeout: time.Minute}
		err = worker.DoWith(ctx, fmt.Sprint("reply/", turn), options, func(ctx context.Context) error {
			return worker.Emit(ctx, []byte("You asked: "+text))
		})
		if err != nil {
			return "", err
		}
	}
	return "", worker.BeginAgainJSON(ctx, user)
}

// A program would call client.Client.SendJSON where this test calls Send.
func ExampleReceiveJSON() {
	ctx, out := workertest.Context(context.Background())
	task := worker.Task{ID: "chat-7", Payload: []byte(`"ada"`)}
	var run workertest.Run

	fmt.Println(run.Send(worker.Signal{Name: "message", Value: []byte(`"Where is my parcel?"`)}))
	_, err := run.Call(ctx, worker.JSON(chat), task)
	fmt.Println(string(out.Data()), errors.Is(err, worker.ErrSuspended))

	run.Advance(time.Hour)
	result, err := run.Call(ctx, worker.JSON(chat), task)
	fmt.Println(string(result), err)
	// Output:
	// <nil>
	// You asked: Where is my parcel? true
	// "idle" <nil>
}
