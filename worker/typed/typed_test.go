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

type (
	Image struct{ Width, Height int }
	Thumb struct{ Pixels int }
)

var Resize = typed.Define[Image, Thumb]("resize")

func resize(_ context.Context, _ worker.Task, in Image) (Thumb, error) {
	if in.Width == 0 {
		return Thumb{}, worker.Fail("EMPTY", errors.New("the image is empty"))
	}
	return Thumb{in.Width * in.Height / 100}, nil
}

// One definition serves the worker and the client.
func Example() {
	b, stop := start()
	defer stop()
	b.Work(Resize.Handlers(resize), worker.Options{}) // in a program: worker.Serve
	ctx, c := context.Background(), b.Client()        // in a program: client.Dial

	thumb, err := Resize.Submit(ctx, c, Image{640, 480}, client.Task{})
	fmt.Println(thumb.Pixels, err)

	id, err := Resize.Enqueue(ctx, c, Image{100, 100}, client.DurableTask{ID: "photo-7"})
	fmt.Println(id, err)
	thumb, err = Resize.Wait(ctx, c, id)
	fmt.Println(thumb.Pixels, err)
	// Output:
	// 3072 <nil>
	// photo-7 <nil>
	// 100 <nil>
}

func TestFunction_Run_ReturnsTheResultOrTheFailure(t *testing.T) {
	b := repartotest.Start(t)
	b.Work(Resize.Handlers(resize), worker.Options{})
	ctx, c := t.Context(), b.Client()
	if thumb, err := Resize.Run(ctx, c, Image{20, 10}, client.DurableTask{}); thumb.Pixels != 2 || err != nil {
		t.Errorf("got %v, %v", thumb, err)
	}
	_, err := Resize.Run(ctx, c, Image{}, client.DurableTask{})
	if failed, ok := errors.AsType[*client.TaskError](err); !ok || failed.Reason != "EMPTY" {
		t.Errorf("got %v, want the task's failure", err)
	}
}

func TestFunction_Mismatch_IsAnError(t *testing.T) {
	b := repartotest.Start(t)
	b.Work(Resize.Handlers(resize), worker.Options{})
	ctx, c := t.Context(), b.Client()
	for want, err := range map[string]error{
		"decode the result":  errOf(typed.Define[Image, string]("resize").Submit(ctx, c, Image{1, 1}, client.Task{})),
		"cannot unmarshal":   errOf(typed.Define[string, Thumb]("resize").Submit(ctx, c, "x", client.Task{})),
		"encode the payload": errOf(typed.Define[func(), Thumb]("resize").Enqueue(ctx, c, nil, client.DurableTask{})),
		"has a function":     errOf(Resize.Run(ctx, c, Image{}, client.DurableTask{Function: "other"})),
		"or a payload":       errOf(Resize.Submit(ctx, c, Image{}, client.Task{Payload: []byte("x")})),
		"unexpected end":     errOf(Resize.Result(client.Outcome{}, nil)),
	} {
		if err == nil || !strings.Contains(err.Error(), want) {
			t.Errorf("got %v, want %q", err, want)
		}
	}
	if _, err := typed.Define[Image, struct{}]("resize").Result(client.Outcome{}, nil); err != nil {
		t.Errorf("an empty result for struct{}: %v", err)
	}
}

func errOf[T any](_ T, err error) error { return err }
