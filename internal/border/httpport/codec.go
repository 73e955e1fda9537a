package httpport

import (
	"regexp"
	"strings"

	"google.golang.org/protobuf/encoding/protojson"
	"google.golang.org/protobuf/proto"

	"reparto/internal/api"
	"reparto/internal/text/parse"
	"reparto/internal/text/textfile"
	"reparto/internal/text/visible"
	"reparto/internal/wire/entries"
)

// message is the request or response of any RPC. err is the error of its decoding, which
// is kept for the handler, because Connect would drop its details.
type message struct {
	proto.Message
	err error
}

// binary is connect's codec for protobuf.
type binary struct{}

func (binary) Name() string { return "proto" }

func (binary) Marshal(m any) ([]byte, error) { return proto.Marshal(inside(m)) }

// MarshalAppend lets Connect reuse its buffers.
func (binary) MarshalAppend(to []byte, m any) ([]byte, error) {
	return proto.MarshalOptions{}.MarshalAppend(to, inside(m))
}

func (binary) Unmarshal(data []byte, m any) error {
	if err := entries.Check(inside(m).ProtoReflect().Descriptor(), data); err != nil {
		return keep(m, api.Undecoded(err))
	}
	return proto.Unmarshal(data, inside(m))
}

// MarshalStable and IsBinary are needed for GET.
func (binary) MarshalStable(m any) ([]byte, error) {
	return proto.MarshalOptions{Deterministic: true}.Marshal(inside(m))
}

func (binary) IsBinary() bool { return true }

// text is the codec for JSON, under one of its names. Unlike Connect's own it refuses
// unknown fields: a field with a typing error would run a task without its payload.
type text struct{ name string }

func (t text) Name() string { return t.name }

func (t text) Marshal(m any) ([]byte, error) { return t.MarshalAppend(nil, m) }

// MarshalAppend lets Connect reuse its buffers.
func (text) MarshalAppend(to []byte, m any) ([]byte, error) {
	all, err := protojson.MarshalOptions{}.MarshalAppend(to, inside(m))
	if err != nil {
		return nil, err
	}
	return append(all[:len(to)], visible.JSON(all[len(to):])...), nil
}

func (text) Unmarshal(data []byte, m any) error {
	data = textfile.Text(data)
	if len(data) == 0 {
		data = []byte("{}") // curl -d '' means a request without fields
	}
	if err := entries.CheckJSON(data); err != nil {
		return keep(m, api.Undecoded(err))
	}
	if err := protojson.Unmarshal(data, inside(m)); err != nil {
		return keep(m, badJSON(err, inside(m)))
	}
	if req, isBulk := inside(m).(bulkRequest); isBulk {
		return keep(m, refuseEmptyCondition(data, req))
	}
	return nil
}

// keep stores the error of decoding in a request. For other messages, it returns the error.
func keep(m any, err error) error {
	if to, ok := m.(*message); ok {
		to.err = err
		return nil
	}
	return err
}

// inside returns the message of an RPC, or any other that Connect sends.
func inside(m any) proto.Message {
	if m, ok := m.(*message); ok {
		return m.Message
	}
	return m.(proto.Message)
}

// named finds the field in an error of protojson.
var named = regexp.MustCompile(`(?:unknown field |invalid value for \w+ field |duplicate field |field )"?([\w.]+)"?`)

// badJSON returns the error for a request that is not the JSON of its message.
func badJSON(err error, request proto.Message) error {
	problem := strings.TrimPrefix(strings.ReplaceAll(api.Shorten(err.Error()), "\u00a0", " "), "proto: ")
	if field := named.FindStringSubmatch(problem); field != nil {
		known := fieldNames(request.ProtoReflect().Descriptor())
		if _, misplaced := parse.Word(field[1], known); !misplaced {
			problem += parse.Suggestion(field[1], known)
		}
		return api.InvalidBody(field[1], problem)
	}
	return api.InvalidBody("body", "is not the JSON of this request: "+problem)
}
