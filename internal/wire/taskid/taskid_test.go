package taskid

import (
	"testing"
	"time"
	"uuid"
)

func TestTime_Version7_IsItsMillisecond(t *testing.T) {
	const id = "01a3086f-6c7b-7fff-8000-000000000000"
	want := time.UnixMilli(0x01a3086f6c7b)
	if got, ok := Time(id); !ok || !got.Equal(want) {
		t.Errorf("%v, %t, want %v", got, ok, want)
	}
}

func TestTime_OtherID_HasNone(t *testing.T) {
	generated := uuid.NewV7().String()
	for _, id := range []string{"", "report", uuid.NewV4().String(), "urn:uuid:" + generated, generated[1:]} {
		if created, ok := Time(id); ok {
			t.Errorf("%q has the time %v", id, created)
		}
	}
}
