package httpport

import (
	"bytes"
	"context"
	"errors"
	"io"
	"regexp"
	"strings"

	"connectrpc.com/connect/v2"
	"connectrpc.com/connect/v2/connectproto"
	"google.golang.org/protobuf/encoding/protojson"
	"google.golang.org/protobuf/proto"

	"reparto/internal/api"
	"reparto/internal/text/parse"
	"reparto/internal/text/textfile"
	"reparto/internal/text/visible"
	"reparto/internal/wire/entries"
)

// binary is the codec for protobuf. It limits the entries of a request before it decodes them.
type binary struct{ connectproto.BinaryCodec }

func (*binary) UnmarshalRead(_ context.Context, from io.Reader, m any) error {
	data, err := borrowAll(from)
	if err != nil {
		return err
	}
	req := m.(proto.Message)
	if err := entries.Check(req.ProtoReflect().Descriptor(), data); err != nil {
		return refusedMessageError{api.Undecoded(err)}
	}
	return proto.Unmarshal(data, req)
}

// text is the codec for JSON. Unlike Connect's own it refuses unknown fields: a field with a
// typing error would run a task without its payload.
type text struct{}

func (text) Name() string { return connect.CodecNameJSON }

func (text) MarshalWrite(_ context.Context, to io.Writer, m any) error {
	var spare []byte
	if buffer, ok := to.(*bytes.Buffer); ok {
		spare = buffer.AvailableBuffer()
	}
	data, err := protojson.MarshalOptions{}.MarshalAppend(spare, m.(proto.Message))
	if err != nil {
		return err
	}
	_, err = to.Write(visible.JSON(data))
	return err
}

func (text) UnmarshalRead(_ context.Context, from io.Reader, m any) error {
	data, err := borrowAll(from)
	if err != nil {
		return err
	}
	if err := decodeJSON(data, m.(proto.Message)); err != nil {
		return refusedMessageError{err}
	}
	return nil
}

// decodeJSON fills a request. Its error is for the client.
func decodeJSON(data []byte, req proto.Message) error {
	data = textfile.Text(data)
	if len(data) == 0 {
		data = []byte("{}") // curl -d '' means a request without fields
	}
	if err := entries.CheckJSON(data); err != nil {
		return api.Undecoded(err)
	}
	if err := protojson.Unmarshal(data, req); err != nil {
		return badJSON(err, req)
	}
	if filtered, hasFilter := req.(filterRequest); hasFilter {
		return refuseEmptyCondition(data, filtered)
	}
	return nil
}

// borrowAll returns the bytes of a message, without a copy if possible. They are valid until the codec returns.
func borrowAll(from io.Reader) ([]byte, error) {
	if buffer, ok := from.(*bytes.Buffer); ok {
		return buffer.Next(buffer.Len()), nil
	}
	return io.ReadAll(from)
}

// refusedMessageError marks the error of a codec that the client must get as it is, with its details.
type refusedMessageError struct{ error }

// receiveRequest reads the only request of an RPC into req.
func receiveRequest(stream connect.ServerStream, req any) error {
	err := stream.Receive(req)
	if refused, ok := errors.AsType[refusedMessageError](err); ok {
		return refused.error // connect has wrapped it in an error without details
	}
	return err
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
