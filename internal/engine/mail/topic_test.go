package mail

import (
	"encoding/json"
	"testing"

	"google.golang.org/protobuf/types/known/wrapperspb"
)

func TestEncoding_ReleasedForm_IsWrittenAndRead(t *testing.T) {
	for e, released := range map[Encoding]string{InlineJSON: `"hi"`, JSON: `"ImhpIg=="`, Gob: `"BQwAAmhp"`} {
		if body, err := encode(e, "hi"); err != nil || string(body) != released {
			t.Errorf("encoding %d writes %s, %v; want %s", e, body, err, released)
		}
		if v, err := decode[string](e, []byte(released)); err != nil || v != "hi" {
			t.Errorf("encoding %d reads %q, %v", e, v, err)
		}
	}
	const released = `"CgJoaQ=="`
	if body, err := encode(protobuf, wrapperspb.String("hi")); err != nil || string(body) != released {
		t.Errorf("protobuf writes %s, %v; want %s", body, err, released)
	}
	replies := NewTopic[*wrapperspb.StringValue, *wrapperspb.StringValue]("echo").replies([]Reply[json.RawMessage]{{Answer: []byte(released)}, {Answer: []byte(`"Cg=="`)}})
	if replies[0].Err != nil || replies[0].Answer.GetValue() != "hi" || replies[1].Err == nil {
		t.Errorf("a whole and a truncated answer: %v", replies)
	}
}
