package steps

import (
	"context"
	"encoding/json"
	"errors"
	"math"
	"math/big"
	"reflect"
	"strings"
	"testing"
	"time"
	_ "time/tzdata"

	pb "reparto/gen/reparto/v1"
)

var errDeclined = errors.New("declined")

// This record was stored by the first version of the format. Never change it.
const storedRecord = "G\x01\x00" +
	"\x04" + charge + "\x01\x00\x00\x00\x00" + release + "\x5c" +
	`{"t":"*fmt.wrapError","m":"bank: declined","c":[{"t":"*errors.errorString","m":"declined"}]}` +
	"\x01" + other + "\x00\x01" + charge + "\x00\x02" + charge + "\x00" +
	"\x01" + release + "\x00\x02" + release + "\x00\x02" + other + "\x00"

// These are the IDs of its steps.
const charge, release, other = "e&\xc0\x95'\xb7\x06\x92", "\xda\xcej<\xdc\xfc\x9ec", "\x14\xc7e\x97a\xcf\x80`"

func TestRun_StoredRecord_IsReplayed(t *testing.T) {
	saved := []*pb.Step{{Name: "release", Value: []byte("1")}, {Name: "other", Value: []byte("2")}}
	r := NewRun(Host{Attempt: t.Context()}, State{Steps: saved, Records: [][]byte{[]byte(storedRecord)}})
	never := func(context.Context) ([]byte, error) { return nil, errors.New("the step has run again") }
	values := make(chan []byte, 1)
	go func() {
		value, _ := r.Step(t.Context(), "other", Options{}, never)
		values <- value
	}()
	_, err := r.Step(t.Context(), "charge", Options{}, never)
	if !errors.Is(err, errDeclined) || err.Error() != "bank: declined" {
		t.Errorf("got %v", err)
	}
	if _, err := r.Step(t.Context(), "release", Options{}, never); err != nil || string(<-values) != "2" {
		t.Errorf("got %v", err)
	}
	if end := r.End(Exit{}); end.Again || r.order.Replaying() || !r.Parallel() {
		t.Errorf("the calls have not matched the record: %+v", end)
	}
}

type receipt struct {
	id     string
	Amount int
	Note   string `json:"-"`
	Extra  any
}

// roundTrip returns what a step with this value returns, and the detail of its warning.
func roundTrip[T any](t *testing.T, value T) (_ T, warning string) {
	r := NewRun(Host{Warn: func(w Warning) { warning = w.Detail }}, State{})
	encoded, _, err := Encode(r, "a", value)
	if err != nil || !json.Valid(encoded) {
		t.Fatalf("got %q, %v", encoded, err)
	}
	decoded, err := Decode[T]("a", encoded)
	if err != nil {
		t.Fatal(err)
	}
	return decoded, warning
}

func TestEncode_NumberInsideAnInterface_KeepsItsDigits(t *testing.T) {
	huge, _ := new(big.Int).SetString("123456789012345678901234567890", 10)
	for _, c := range []struct{ value, want any }{
		{int64(1234567890123456789), int64(1234567890123456789)},
		{int64(1234567890123456800), int64(1234567890123456800)},
		{uint64(math.MaxUint64), uint64(math.MaxUint64)},
		{huge, json.Number(huge.String())},
		{[]int{-1<<53 - 1, 7}, []any{int64(-1<<53 - 1), 7.0}},
		{7, 7.0},
		{1234567890123456800.0, 1234567890123456800.0},
	} {
		got, _ := roundTrip(t, map[string][]receipt{"k": {{Extra: map[string]any{"n": c.value, "f": 0.1, "nil": nil}}}})
		want := map[string]any{"n": c.want, "f": 0.1, "nil": nil}
		if !reflect.DeepEqual(got["k"][0].Extra, want) {
			t.Errorf("%T %v became %#v", c.value, c.value, got["k"][0].Extra)
		}
	}
	if got, _ := Decode[any]("a", []byte("1234567890123456789")); got != 1234567890123456789.0 {
		t.Errorf("a value of an earlier release became %#v", got)
	}
}

func detail[T any](t *testing.T, value T) string {
	_, warning := roundTrip(t, value)
	return warning
}

func TestEncode_ValueChanges_WarnsWithThePlace(t *testing.T) {
	berlin, err := time.LoadLocation("Europe/Berlin")
	if err != nil {
		t.Fatal(err)
	}
	type embedding struct{ receipt }
	for i, c := range []struct{ got, want string }{
		{detail(t, []*receipt{nil, {id: "ch_1"}}), "value.id is unexported"},
		{detail(t, embedding{receipt{id: "ch_1"}}), "value.receipt.id is unexported"},
		{detail(t, receipt{Extra: 7}), "value.Extra has the type int"},
		{detail(t, map[string]string{"k": "\xff"}), "value is not valid UTF-8"},
		{detail(t, time.Date(2020, 1, 1, 0, 0, 0, 0, berlin)), "value keeps its offset, but loses the zone Europe/Berlin"},
		{detail(t, embedding{receipt{Amount: 5, Note: "left out on purpose", Extra: []any{"x", 1.5, nil}}}), ""},
		{detail(t, []time.Time{time.Now(), time.Now().UTC(), {}}), ""},
		{detail(t, &pb.Step{Name: "a", Value: []byte{0xff}}), ""},
		{detail(t, map[int]*big.Int{1: big.NewInt(7)}), ""},
		{detail(t, json.RawMessage(`{"a": 1}`)), ""},
		{detail[any](t, nil), ""},
	} {
		if !strings.HasPrefix(c.got, c.want) || c.want == "" && c.got != "" {
			t.Errorf("%d: got the warning %q, want %q", i, c.got, c.want)
		}
	}
}
