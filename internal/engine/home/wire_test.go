package home

import (
	"bytes"
	"encoding/gob"
	"errors"
	"os"
	"reflect"
	"testing"
	"time"

	"reparto/internal/core/task"
	"reparto/internal/engine/dispatch"
	"reparto/internal/engine/waits"
)

// releasedTask and releasedSwap have a value in each field that 0.3.0 sends.
func releasedTask() task.Task {
	at := time.Unix(1800000000, 5).UTC()
	return task.Task{
		ID: "id", OwnID: true, FreshID: true, FailFast: true, TakesBlob: true, AtMostOnce: true, HasOutput: true, Foreign: 1, ForeignInputs: 2,
		Owner: "owner", Key: "key", Function: "f", Payload: []byte("payload"), Blob: &task.Blob{Key: "blob", Size: 3, SHA256: [32]byte{4}},
		Metadata: map[string]string{"a": "b"}, Deadline: at, AttemptTimeout: 5, MaxAttempts: 6, Fingerprint: "\xff", Priority: 2,
		Durable: &task.Durable{
			RunAt: at.Add(-time.Hour), Delayed: true, Backoff: task.Backoff{Initial: 7, Multiplier: 8, Maximum: 9, Jitter: 0.5},
			TTL: 10, Retention: 11, FailedRetention: 12, Unknown: "\x7f\x00",
			OnFinish: &task.Callback{Function: "g", Metadata: map[string]string{"c": "d"}, MaxAttempts: 13, TTL: 14, TaskID: "callback"},
			After: &task.After{
				IDs: []string{"x"}, Count: 15, Open: 16, Always: true, Pipe: true, OmitResults: true, Bytes: 17,
				Cause: &task.Cause{TaskID: "x", State: task.Failed, Reason: "R", Message: "m"},
			},
		},
	}
}

func releasedSwap() *task.Swap {
	return &task.Swap{Kind: task.Schedule, Name: "s", From: []byte("from"), To: []byte("to"), Announce: true}
}

func releasedErrors() []error {
	return []error{
		nil, dispatch.ErrIDConflict, &dispatch.QueueFullError{Limit: "tasks", Max: 1, Own: true},
		&dispatch.LimitError{Reason: "R", Message: "m", RetryAfter: 2}, &dispatch.RefusedError{Reason: "r"}, &dispatch.EarlierRefusedError{TaskID: "e"},
		&waits.DependencyError{TaskID: "d", Refusal: dispatch.ErrNoWorker}, &dispatch.StoreError{Cause: errors.New("down")},
	}
}

func decodeFixture(t *testing.T, name string, to any) {
	t.Helper()
	raw, err := os.ReadFile("testdata/" + name)
	if err == nil {
		err = gob.NewDecoder(bytes.NewReader(raw)).Decode(to)
	}
	if err != nil {
		t.Fatal(err)
	}
}

func TestRequest_OfRelease_ArrivesWhole(t *testing.T) {
	var q request
	decodeFixture(t, "request-0.3.0.gob", &q)
	got := q.Tasks[0]
	if !reflect.DeepEqual(got.Task.task(), releasedTask()) || !reflect.DeepEqual(got.Swap.swap(), releasedSwap()) {
		t.Errorf("the task is %+v", got)
	}
	if !got.BeginsRequest || q.Retry != "retry" || q.Cancel != "cancel" || !q.Refresh {
		t.Errorf("the request is %+v", q)
	}
}

func TestVerdicts_OfRelease_ArriveWhole(t *testing.T) {
	var got []verdict
	decodeFixture(t, "verdicts-0.3.0.gob", &got)
	for i, want := range releasedErrors() {
		if _, ofStore := errors.AsType[*dispatch.StoreError](want); ofStore {
			want = &dispatch.StoreError{Cause: errors.New("at the home of the function: down")}
		}
		if v := got[i]; !v.Existed || v.State != task.Scheduled || !v.RunAt.Equal(releasedTask().Deadline) || !reflect.DeepEqual(v.Refusal.err(), want) {
			t.Errorf("the verdict is %+v with %v, want %v", v, v.Refusal.err(), want)
		}
	}
}

func TestWire_EveryFieldOfToday_IsSent(t *testing.T) {
	var all struct {
		Task    task.Task
		Swap    task.Swap
		Full    dispatch.QueueFullError
		Limit   dispatch.LimitError
		Refused dispatch.RefusedError
		Earlier dispatch.EarlierRefusedError
	}
	fill(reflect.ValueOf(&all).Elem())
	all.Task.SetRun(task.Run{Parent: all.Task.Run().Parent}) // only new tasks are sent, which have saved nothing
	all.Task.Stream = task.NoStream                          // a function with a home refuses any other
	// The function of a gRPC method or a route has no home.
	all.Task.HasMethodLimit, all.Task.Relayed, all.Task.HasNoTimeLimit = false, false, false
	all.Task.Request = 0 // only a call that streams has any
	sent := wireTaskOf(&all.Task)
	if got := sent.task(); !reflect.DeepEqual(got, all.Task) {
		t.Errorf("add the new field to wire.go: %+v %+v\narrives as %+v %+v", all.Task, all.Task.Durable, got, got.Durable)
	}
	if got := wireSwapOf(&all.Swap).swap(); !reflect.DeepEqual(got, &all.Swap) {
		t.Errorf("add the new field to wire.go: %+v arrives as %+v", all.Swap, got)
	}
	for _, err := range []error{&all.Full, &all.Limit, &all.Refused, &all.Earlier} {
		if got := new(Router).refusalOf(err).err(); !reflect.DeepEqual(got, err) {
			t.Errorf("add the new field to wire.go: %#v arrives as %#v", err, got)
		}
	}
}

// fill gives every field a value.
func fill(v reflect.Value) {
	switch k := v.Kind(); {
	case v.Type() == reflect.TypeFor[time.Time]():
		v.Set(reflect.ValueOf(time.Unix(1, 0)))
	case k == reflect.Struct:
		for i := range v.NumField() {
			fill(v.Field(i))
		}
	case k == reflect.Pointer:
		v.Set(reflect.New(v.Type().Elem()))
		fill(v.Elem())
	case k == reflect.Slice:
		v.Set(reflect.MakeSlice(v.Type(), 1, 1))
		fill(v.Index(0))
	case k == reflect.Array:
		fill(v.Index(0))
	case k == reflect.Map:
		v.Set(reflect.MakeMap(v.Type()))
	case k == reflect.String:
		v.SetString("s")
	case k == reflect.Bool:
		v.SetBool(true)
	default:
		v.Set(reflect.ValueOf(1).Convert(v.Type()))
	}
}
