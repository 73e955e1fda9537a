package record

import (
	"bytes"
	"strings"
	"testing"
	"time"

	"reparto/internal/core/task"
	"reparto/internal/store/storetest"
)

func TestNanos_OutOfRange_ReturnsNearest(t *testing.T) {
	for _, c := range []struct{ t, want time.Time }{
		{time.Date(9999, 1, 1, 0, 0, 0, 0, time.UTC), time.Unix(0, 1<<63-1)},
		{time.Date(1000, 1, 1, 0, 0, 0, 0, time.UTC), time.Unix(0, -1<<63)},
		{storetest.Epoch, storetest.Epoch},
	} {
		if got := time.Unix(0, Nanos(c.t)); !got.Equal(c.want) {
			t.Errorf("%v is kept as %v, want %v", c.t, got, c.want)
		}
	}
}

func TestDecoder_NewerEncoding_IsRefused(t *testing.T) {
	var d Decoder
	_, err := d.Record([]byte{9, byte(task.Queued), 0}, &task.Record{}, All)
	if err == nil || !strings.Contains(err.Error(), "encoding 9, this balancer knows up to 8") {
		t.Errorf("a record: %v", err)
	}
	if err := d.Content([]byte{9}, &task.Task{}); err == nil || !strings.Contains(err.Error(), "encoding 9") {
		t.Errorf("a payload: %v", err)
	}
}

func TestDecoder_EqualSettings_AreShared(t *testing.T) {
	value := Append(nil, storetest.Full("t", task.Queued), false)
	var d Decoder
	var a, b task.Record
	for _, r := range []*task.Record{&a, &b} {
		if _, err := d.Record(value, r, All); err != nil {
			t.Fatal(err)
		}
	}
	if a.Durable != b.Durable {
		t.Error("two records with the same settings have two copies of them")
	}
}

// FuzzRecord: decoding any bytes never panics, and uses no more memory than their size
// justifies. A value that is accepted can be encoded and decoded again without a
// change.
func FuzzRecord(f *testing.F) {
	for state := task.Scheduled; state <= task.Expired; state++ {
		f.Add(Append(nil, storetest.Full("t", state), false))
		f.Add(Append(nil, storetest.Small("t", state), state.Terminal()))
	}
	long := storetest.Full("t", task.Queued)
	long.Attempts[0].Failure.Message = strings.Repeat("m", MessageInline+1)
	f.Add(Append(nil, long, false))
	long.Journal = task.Journal{ID: 7, Epoch: 1 << 31}
	f.Add(Append(nil, long, false))
	long.Blob, long.Outcome.Blob = &task.Blob{Key: "k", Size: 1 << 40}, &task.Blob{}
	f.Add(Append(nil, long, false))
	f.Add(Append(nil, withUnknown(127|maySkip), false))
	f.Add([]byte{})
	f.Add([]byte{1, 2, 255, 255, 255, 255, 255, 255, 255, 255, 255, 1})
	f.Fuzz(func(t *testing.T, value []byte) {
		for _, want := range []Parts{Head, Listed} {
			var d Decoder
			_, _ = d.Record(value, &task.Record{}, want)
		}
		var d Decoder
		var r, again task.Record
		apart, err := d.Record(value, &r, All)
		if err != nil {
			return
		}
		first := Append(nil, &r, apart)
		var d2 Decoder
		apart2, err := d2.Record(first, &again, All)
		if err != nil || apart != apart2 {
			t.Fatalf("what was decoded is encoded to what can't be decoded: %v", err)
		}
		for _, text := range d2.Apart {
			*text.In(&again) = *text.In(&r)
		}
		if second := Append(nil, &again, apart2); !bytes.Equal(first, second) {
			t.Errorf("%x\n%x", first, second)
		}
	})
}

func FuzzContent(f *testing.F) {
	f.Add(AppendContent(nil, &storetest.Full("t", task.Queued).Task))
	f.Add([]byte{1, 255, 255, 255, 255, 255, 255, 255, 255, 255, 1})
	f.Fuzz(func(t *testing.T, value []byte) {
		var d Decoder
		var k, again task.Task
		if err := d.Content(value, &k); err != nil {
			return
		}
		if err := d.Content(AppendContent(nil, &k), &again); err != nil {
			t.Fatal(err)
		}
		if k.Content() != again.Content() {
			t.Errorf("%+v became %+v", k, again)
		}
	})
}
