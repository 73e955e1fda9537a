package commands

import (
	"bytes"
	"reflect"
	"testing"
	"time"

	"reparto/client"
	"reparto/client/admin"
)

func TestJSON_SDKValues_HaveTheContractsNames(t *testing.T) {
	at := time.Date(2027, 1, 31, 18, 0, 0, 5e8, time.FixedZone("", 3600))
	for _, c := range []struct {
		v    any
		want string
	}{
		{admin.Worker{ID: "w<1>", Slots: 4, Functions: []string{}, LastHeard: 1500 * time.Millisecond, Running: []admin.Assignment{{TaskID: "t"}, {Attempt: 2}}},
			`{"worker_id":"w<1>","slots":4,"last_heard_ago":"1.5s","running":[{"task_id":"t"},{"attempt":2}]}`},
		{client.TaskInfo{
			ID: "t", State: client.Failed, RunAt: at, Result: []byte("1"), Metadata: map[string]string{"k": "v"},
			Err: &client.TaskError{TaskID: "t", Reason: "BAD", Message: "no good", Retry: true},
		}, `{"task_id":"t","state":"FAILED","run_at":"2027-01-31T17:00:00.5Z","metadata":{"k":"v"},"result":"MQ==","failure":{"reason":"BAD","message":"no good","retry":true}}`},
		{struct{}{}, `{}`},
	} {
		var got bytes.Buffer
		if err := appendJSON(&got, reflect.ValueOf(c.v)); err != nil || got.String() != c.want {
			t.Errorf("%s, %v\nwant %s", got.String(), err, c.want)
		}
	}
}

// Each exported field of the printed types needs a JSON name.
func TestJSON_SDKTypes_HaveANameForEachField(t *testing.T) {
	var look func(reflect.Type)
	look = func(typ reflect.Type) {
		for f := range typ.Fields() {
			if f.Tag.Get("json") == "" {
				t.Errorf("%v.%s has no json tag", typ, f.Name)
			}
			of := f.Type
			if of.Kind() == reflect.Slice {
				of = of.Elem()
			}
			if of.Kind() == reflect.Struct && of != reflect.TypeFor[time.Time]() {
				look(of)
			}
		}
	}
	for _, v := range []any{client.TaskInfo{}, client.Explanation{}, client.Enqueued{}, admin.Worker{}, admin.Function{}, admin.Server{}} {
		look(reflect.TypeOf(v))
	}
}
