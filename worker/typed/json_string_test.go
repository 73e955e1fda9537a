package typed_test

import (
	"context"
	"errors"
	"maps"
	"testing"

	"reparto/client"
	"reparto/repartotest"
	"reparto/worker"
	"reparto/worker/typed"
)

// The tests of the SDKs for Python and TypeScript expect the same mark for "Ada".
const markKey, markOfAda = "reparto-json-string", "3100888287"

func TestEnqueue_Text_HasAMarkThatNoRepeatNeeds(t *testing.T) {
	ctx, c := t.Context(), repartotest.Start(t).Client()
	own := map[string]string{"tenant": "7"}
	_, marked := typed.Define[string, string]("greet").Enqueue(ctx, c, "Ada", client.DurableTask{ID: "t", Metadata: own})
	_, plain := c.Enqueue(ctx, client.DurableTask{ID: "t", Function: "greet", Payload: []byte(`"Ada"`), Metadata: own})
	info, err := c.Get(ctx, "t")
	if err = errors.Join(marked, plain, err); err != nil || info.Metadata[markKey] != markOfAda || len(own) != 1 {
		t.Errorf("got the metadata %v, and %v; the caller's map is %v", info.Metadata, err, own)
	}
}

func TestSubmit_Text_HandlerSeesNoMark(t *testing.T) {
	b, count := repartotest.Start(t), typed.Define[string, int]("count")
	entries := func(_ context.Context, task worker.Task, _ string) (int, error) { return len(task.Metadata), nil }
	b.Work(count.Handlers(entries), worker.Options{})
	if n, err := count.Submit(t.Context(), b.Client(), "Ada", client.Task{}); n != 0 || err != nil {
		t.Errorf("got %d entries, and %v", n, err)
	}
}

func TestChild_Text_HasAMark(t *testing.T) {
	b, ctx := repartotest.Start(t), t.Context()
	child := typed.Define[string, string]("child")
	handlers := child.Handlers(func(_ context.Context, task worker.Task, _ string) (string, error) { return task.ID, nil })
	parent := typed.Define[int, string]("parent")
	maps.Copy(handlers, parent.Handlers(func(ctx context.Context, _ worker.Task, _ int) (string, error) {
		return child.Call(ctx, "child", "Ada", worker.ChildTask{})
	}))
	b.Work(handlers, worker.Options{})
	id, err := parent.Run(ctx, b.Client(), 0, client.DurableTask{})
	if err != nil {
		t.Fatal(err)
	}
	if info, err := b.Client().Get(ctx, id); err != nil || info.Metadata[markKey] != markOfAda {
		t.Errorf("got the metadata %v, and %v", info.Metadata, err)
	}
}

func TestResult_Text_HasAMarkUnlessItIsNotWhatTheSDKHasEncoded(t *testing.T) {
	b, ctx := repartotest.Start(t), t.Context()
	ada := func(context.Context, worker.Task, int) (string, error) { return "Ada", nil }
	handlers := worker.Merge(
		typed.Define[int, string]("function").Handlers(ada),
		typed.DefineJobWithResult[int, string]("job").Handlers(ada),
		worker.Handlers{
			"raw": func(context.Context, worker.Task) ([]byte, error) { return []byte(`"Ada"`), nil },
			"replaced": func(ctx context.Context, task worker.Task) ([]byte, error) {
				_, err := worker.JSON(ada)(ctx, task)
				return []byte(`"Bob"`), err
			},
		},
	)
	b.Work(handlers, worker.Options{})
	c := b.Client()
	for function, want := range map[string]string{"function": markOfAda, "job": markOfAda, "raw": "", "replaced": ""} {
		task := client.DurableTask{ID: function, Function: function, Payload: []byte("1")}
		task.OnFinish = client.Callback{Function: "notify"}
		_, ran := c.Run(ctx, task)
		info, got := c.Get(ctx, function)
		callback, err := c.Get(ctx, info.CallbackID)
		if err = errors.Join(ran, got, err); err != nil || callback.Metadata[markKey] != want {
			t.Errorf("%s: its callback has the metadata %v, and %v", function, callback.Metadata, err)
		}
	}
}
