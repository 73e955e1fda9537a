package steps

import (
	"encoding/json"
	"testing"
)

func TestMisfit_WrongValue_NamesTheFieldAndQuotesNothing(t *testing.T) {
	type line struct {
		Count int `json:"n,omitempty"`
	}
	type order struct {
		Lines  []*line
		ByMail map[string]line
		ByID   map[int]int
		Extras *map[string]int
		Photo  []byte
		Paid   bool `json:",string"`
	}
	for payload, want := range map[string]string{
		`"secret"`:                       "string into Go value of type steps.order",
		`{"lines":[{"n":1.5}]}`:          "number into Go struct field order.lines.0.n of type int",
		`{"ByMail":{"secret":{"n":""}}}`: "string into Go struct field order.ByMail of type int",
		`{"ByID":{"secret":1}}`:          "number into Go struct field order.ByID of type int",
		`{"Extras":{"secret":""}}`:       "string into Go struct field order.Extras of type int",
		`{"Photo":"secret!"}`:            "string into Go struct field order.Photo of type []uint8",
		`{"Paid":"secret"}`:              "string into Go struct field order.Paid of type bool",
	} {
		if got := Misfit[order](json.Unmarshal([]byte(payload), new(order))); got != "json: cannot unmarshal "+want {
			t.Errorf("%s: %s", payload, got)
		}
	}
}

func TestMisfit_WrongValueInAMap_HasNoPath(t *testing.T) {
	type counts map[string]int
	err := json.Unmarshal([]byte(`{"secret":""}`), new(counts))
	if got := Misfit[counts](err); got != "json: cannot unmarshal string into Go value of type int" {
		t.Error(got)
	}
}
