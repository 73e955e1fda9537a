package record

import (
	"reflect"
	"strings"
	"testing"

	"reparto/internal/core/task"
)

func TestRecord_ErrorTypes_AreKeptInAnOldEncoding(t *testing.T) {
	r := &task.Record{State: task.Failed, Outcome: task.Outcome{State: task.Failed, Failure: &task.Failure{Reason: "R", ErrorType: "KeyError"}}}
	r.Attempts = []task.Attempt{{Number: 1, Failure: &task.Failure{ErrorType: "OSError"}}, {Number: 2}, {Number: 3, Failure: &task.Failure{}}}
	value := Append(nil, r, false)
	if value[0] != encoding {
		t.Errorf("the encoding is %d, which older balancers may not read", value[0])
	}
	var d Decoder
	var all, listed task.Record
	if _, err := d.Record(value, &all, All); err != nil || !reflect.DeepEqual(&all, r) {
		t.Errorf("got %+v, %v", all, err)
	}
	if _, err := d.Record(value, &listed, Listed); err != nil || listed.ErrorType() != "KeyError" {
		t.Errorf("a listing has the type %q, %v", listed.ErrorType(), err)
	}
	for n := range len(value) {
		if _, err := d.Record(value[:n], &task.Record{}, All); err == nil {
			t.Errorf("%d of %d bytes were decoded", n, len(value))
		}
	}
}

// The file store appends its index entry to the record of a cold task.
func TestRecord_BytesAfterAnUnfinishedTask_AreIgnored(t *testing.T) {
	r := &task.Record{State: task.Scheduled}
	r.Attempts = []task.Attempt{{Number: 1, Failure: &task.Failure{ErrorType: "OSError"}}}
	value := append(Append(nil, r, false), "\xff\xff\xff\xff\xff"...)
	var d Decoder
	var all task.Record
	if _, err := d.Record(value, &all, All); err != nil || !reflect.DeepEqual(&all, r) {
		t.Errorf("got %+v, %v", all, err)
	}
	if _, err := d.Record(value, &task.Record{}, Listed); err != nil {
		t.Errorf("a listing fails: %v", err)
	}
}

func TestRecord_FailedSteps_AreKeptWhereEarlierReleasesIgnoreThem(t *testing.T) {
	r := &task.Record{State: task.Failed}
	r.Outcome = task.Outcome{State: task.Failed, Failure: &task.Failure{ErrorType: "KeyError", Step: "charge"}}
	r.Attempts = []task.Attempt{{Number: 1, Failure: &task.Failure{ErrorType: "OSError", Step: "reserve"}}, {Number: 2}}
	value := Append(nil, r, false)
	const end = "\x08KeyError\x07OSError" + "\x06charge\x07reserve\x0f\x00\x00\x00" + "\x24\x00\x00\x00"
	if value[0] != encoding || !strings.HasSuffix(string(value), end) {
		t.Errorf("the value is %q; want the first encoding, and the end %q", value, end)
	}
	for _, errorType := range []string{"KeyError", ""} {
		r.Outcome.Failure.ErrorType, r.Attempts[0].Failure.ErrorType = errorType, errorType
		value = Append(nil, r, false)
		var d Decoder
		var all, listed task.Record
		if _, err := d.Record(value, &all, All); err != nil || !reflect.DeepEqual(&all, r) {
			t.Errorf("got %+v, %v", all, err)
		}
		if _, err := d.Record(value, &listed, Listed); err != nil || *listed.Outcome.Failure != *r.Outcome.Failure {
			t.Errorf("a listing has %+v, %v", listed.Outcome.Failure, err)
		}
		for n := range len(value) {
			if _, err := d.Record(value[:n], &task.Record{}, All); err == nil {
				t.Errorf("%d of %d bytes were decoded", n, len(value))
			}
		}
	}
}
