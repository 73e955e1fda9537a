package typed

import (
	"reflect"
	"testing"
	"time"

	"reparto/client/schedules"
	"reparto/internal/test/testkit"
)

func TestInherit_EveryField_ComesFromTheBaseUnlessSet(t *testing.T) {
	var full Options
	testkit.Fill(t, &full)
	for _, got := range []Options{inherit(Options{}, full), inherit(full, Options{MaxAttempts: 99, TTL: 1})} {
		if !reflect.DeepEqual(got, full) {
			t.Errorf("got %+v; want %+v", got, full)
		}
	}
	inherit(Options{}, full).Metadata["added"] = "by one caller"
	if _, isShared := full.Metadata["added"]; isShared {
		t.Error("a task shares the metadata of its definition")
	}
	var scheduled schedules.Task
	testkit.Fill(t, &scheduled)
	if got := scheduledTask(optionsOf(scheduled)); !reflect.DeepEqual(got, scheduled) {
		t.Errorf("got %+v; want %+v", got, scheduled)
	}
}

func TestJobDefaults_LongerValuesOfTheCaller_Stay(t *testing.T) {
	got := withJobDefaults(Options{Retention: 30 * day, Backoff: Backoff{Initial: 2 * time.Hour}})
	if got.FailedRetention != 30*day || got.Backoff != (Backoff{Initial: 2 * time.Hour, Maximum: day}) {
		t.Errorf("got %+v", got)
	}
}

func TestDefineJob_OptionOfOneTask_Panics(t *testing.T) {
	defer func() {
		if recover() == nil {
			t.Error("all tasks would have one ID")
		}
	}()
	DefineJob[None]("f", Options{ID: "one"})
}
