package api

import (
	"cmp"
	"context"
	"fmt"

	"google.golang.org/grpc/codes"
	"google.golang.org/protobuf/proto"

	"reparto/gen/reason"
	pb "reparto/gen/reparto/v1"
	"reparto/internal/engine/dispatch"
	"reparto/internal/wire/entries"
)

// Saves and their answers cross the link in the encoding of the contract. The worker's balancer checks
// its rights, and the owner of the task converts the save again, with its own defaults and limits.

// saveEncoder returns dispatch.Save.Encode.
func saveEncoder(f *pb.Save, children []dispatch.Child) func() (request, refusals []byte) {
	return func() (_, _ []byte) {
		checked := &pb.Saved{Children: make([]*pb.Enqueued, len(children))}
		for i := range children {
			if checked.Children[i] = new(pb.Enqueued); children[i].Err != nil {
				checked.Children[i].Error = FrameError(Refuse(children[i].Err))
			}
		}
		return encodeForLink(f), encodeForLink(checked)
	}
}

// DecodeSave implements link.SaveCodec.
func (s *Tasks) DecodeSave(request, refusals []byte) (dispatch.Save, error) {
	f, checked := &pb.Save{}, &pb.Saved{}
	if err := cmp.Or(decodeFromLink(request, f), decodeFromLink(refusals, checked)); err != nil {
		return dispatch.Save{}, err
	}
	if len(checked.Children) != len(f.Children) {
		return dispatch.Save{}, NewRefusal(codes.Internal, reason.Internal, "the worker's balancer has not checked the rights for each child")
	}
	saves, err := s.SavesFromWire(context.Background(), []*pb.Save{f}) // there is no caller, and nothing blocks
	if err != nil {
		return dispatch.Save{}, err
	}
	for i, c := range checked.Children {
		if e := c.GetError(); e != nil {
			saves[0].Children[i].Err = &refusal{code: codes.Code(e.Code), reason: e.Reason, message: e.Message, retryAfter: Millis(e.RetryAfterMs), metadata: e.Metadata}
		}
	}
	return saves[0], nil
}

// EncodeEmptySave implements link.SaveCodec.
func (*Tasks) EncodeEmptySave(number uint32) []byte { return encodeForLink(&pb.Save{Number: number}) }

// EncodeSaved implements link.SaveCodec.
func (*Tasks) EncodeSaved(s dispatch.Saved) []byte {
	return encodeForLink(SavedToWire([]dispatch.Saved{s})[0])
}

func decodeSaved(s *dispatch.Saved) *pb.Saved {
	to := &pb.Saved{}
	if err := decodeFromLink(s.Encoded, to); err != nil {
		to = &pb.Saved{Error: FrameError(err)}
	}
	to.Token, to.Number = s.Token, s.Number
	return to
}

// encodeForLink returns what decodeFromLink refuses if m has a string that is not UTF-8. An empty
// message would be a success.
func encodeForLink(m proto.Message) []byte {
	encoded, err := proto.Marshal(m)
	if err != nil {
		return []byte{0}
	}
	return encoded
}

func decodeFromLink(encoded []byte, m proto.Message) error {
	err := entries.Check(m.ProtoReflect().Descriptor(), encoded)
	if err == nil {
		err = proto.Unmarshal(encoded, m)
	}
	if err != nil {
		return NewRefusal(codes.Internal, reason.Internal, fmt.Sprintf("a message of another balancer can't be read: %v", err))
	}
	return nil
}
