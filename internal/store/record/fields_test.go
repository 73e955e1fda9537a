package record

import (
	"bytes"
	"errors"
	"testing"
	"time"

	"reparto/internal/core/task"
	"reparto/internal/store/storetest"
)

// withUnknown returns a task with a field of a later version.
func withUnknown(t tag) *task.Record {
	r := storetest.Full("t", task.Queued)
	r.Durable.Unknown = string([]byte{byte(t), 2, 'h', 'i'})
	return r
}

func TestTagged_UnknownFieldThatMayBeSkipped_SurvivesARewrite(t *testing.T) {
	value := Append(nil, withUnknown(127|maySkip), false)
	var r task.Record
	if _, err := new(Decoder).Record(value, &r, All); err != nil {
		t.Fatal(err)
	}
	if again := Append(nil, &r, false); value[0] != taggedEncoding || !bytes.Equal(again, value) || r.Durable.Unknown == "" {
		t.Errorf("%x became %x", value, again)
	}
}

func TestTagged_UnknownFieldThatMustBeKnown_IsOnlyListed(t *testing.T) {
	value := Append(nil, withUnknown(127|mustKnow), false)
	for want, refused := range map[Parts]bool{Head: false, Listed: false, All: true} {
		_, err := new(Decoder).Record(value, &task.Record{}, want)
		if errors.Is(err, ErrNewer) != refused || errors.Is(err, ErrDamaged) {
			t.Errorf("parts %d: %v; want refused = %v", want, err, refused)
		}
	}
}

func TestTagged_CutField_IsDamage(t *testing.T) {
	r := withUnknown(127)
	r.Durable.Unknown = r.Durable.Unknown[:3]
	if _, err := new(Decoder).Record(Append(nil, r, false), &task.Record{}, All); !errors.Is(err, ErrDamaged) {
		t.Errorf("got %v, want damage", err)
	}
}

func TestCoder_EachKindOfEntry_ComesBack(t *testing.T) {
	type values struct {
		wait time.Duration
		name string
		on   bool
		at   time.Time
	}
	entries := func(c *coder, v *values) {
		number(c, 1|maySkip, &v.wait)
		text(c, 2|mustKnow, &v.name)
		flag(c, 3|maySkip, &v.on)
		instant(c, 4|maySkip, &v.at)
	}
	w := coder{writing: true}
	if entries(&w, &values{}); w.written != nil {
		t.Errorf("zero values are written as %x", w.written)
	}
	want := values{-time.Hour, "ñ", true, time.Unix(5, 6)}
	entries(&w, &want)
	var got values
	for rest := (Decoder{b: w.written}); len(rest.b) > 0; {
		entries(&coder{tag: tag(rest.byte()), value: rest.take(rest.uvarint())}, &got)
	}
	if got != want {
		t.Errorf("got %+v, want %+v", got, want)
	}
}

// Balancers of the release 2fe0fd13 read up to callbackEncoding.
func TestAppend_NoTaggedField_KeepsItsVersionAndAllocatesNothing(t *testing.T) {
	r := storetest.Full("t", task.Queued)
	value := Append(nil, r, false)
	if value[0] != ownedEncoding {
		t.Errorf("version %d, want %d", value[0], ownedEncoding)
	}
	if n := testing.AllocsPerRun(10, func() { local := *r; value = Append(value[:0], &local, false) }); n != 0 {
		t.Errorf("%v allocations", n)
	}
}
