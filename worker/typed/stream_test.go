package typed_test

import (
	"context"
	"errors"
	"fmt"
	"strings"
	"testing"

	"reparto/client"
	"reparto/repartotest"
	"reparto/worker"
	"reparto/worker/typed"
)

var Shout = typed.Define[[]string, int]("shout")

func shout(ctx context.Context, _ worker.Task, sentences []string) (int, error) {
	for _, sentence := range sentences {
		if err := worker.Emit(ctx, []byte(strings.ToUpper(sentence))); err != nil {
			return 0, err
		}
	}
	return len(sentences), nil
}

// The caller gets each piece as the handler emits it, and then the result.
func ExampleFunction_Stream() {
	b, stop := start()
	defer stop()
	b.Work(Shout.Handlers(shout), worker.Options{}) // in a program: worker.Serve
	ctx, c := context.Background(), b.Client()      // in a program: client.Dial

	answer := Shout.Stream(ctx, c, []string{"Hello.", "Goodbye."}, client.Task{})
	for piece, err := range answer.Pieces() {
		if err != nil {
			fmt.Println("the answer is incomplete:", err)
			return
		}
		fmt.Printf("%s\n", piece)
	}
	count, err := answer.Result()
	fmt.Println(count, err)
	// Output:
	// HELLO.
	// GOODBYE.
	// 2 <nil>
}

func TestFunction_Stream_AppliesDefaultsAndRefusesAPayload(t *testing.T) {
	b := repartotest.Start(t)
	urgent := Shout.With(typed.Defaults{Priority: 1})
	b.Work(urgent.Handlers(func(_ context.Context, task worker.Task, _ []string) (int, error) { return task.Priority, nil }), worker.Options{})
	if priority, err := urgent.Stream(t.Context(), b.Client(), nil, client.Task{}).Result(); priority != 1 || err != nil {
		t.Errorf("priority %d, error %v", priority, err)
	}

	s := urgent.Stream(t.Context(), b.Client(), nil, client.Task{Payload: []byte("[]")})
	var last error
	for _, last = range s.Pieces() {
	}
	if _, err := s.Result(); last == nil || !errors.Is(err, last) {
		t.Errorf("the loop ended with %v, and Result with %v", last, err)
	}
}
