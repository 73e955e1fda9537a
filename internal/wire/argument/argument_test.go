package argument

import (
	"net/netip"
	"strings"
	"testing"
	"time"

	"google.golang.org/protobuf/types/known/emptypb"
)

type hidden struct{ id int }

type ownJSON struct{ id int }

func (ownJSON) MarshalJSON() ([]byte, error) { return []byte("{}"), nil }

type optional struct {
	ID int `json:",omitempty"`
}

type tree map[string]tree

func TestEncode_OnlyUnexportedFields_IsRefused(t *testing.T) {
	for _, value := range []any{hidden{}, hidden{1}, &hidden{1}, []hidden{{1}}, map[string]*hidden{"a": {1}}} {
		if _, err := Encode(value); err == nil || !strings.Contains(err.Error(), "argument.hidden has only unexported") {
			t.Errorf("%#v: %v", value, err)
		}
	}
}

func TestEncode_HealthyValues_AreEncoded(t *testing.T) {
	type mixed struct {
		Name  string `json:",omitempty"`
		cache int
	}
	for _, value := range []any{
		nil, "{}", struct{}{}, struct{ _ int }{}, &emptypb.Empty{}, ownJSON{1}, optional{}, struct{ optional }{},
		mixed{cache: 1}, time.Now(), netip.Addr{}, map[string]int{}, tree{"a": {}}, []any{struct{}{}},
	} {
		if encoded, err := Encode(value); err != nil || len(encoded) == 0 {
			t.Errorf("%#v: %q, %v", value, encoded, err)
		}
	}
}
