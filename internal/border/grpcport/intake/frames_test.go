package intake

import (
	"bytes"
	"slices"
	"testing"

	"golang.org/x/net/http2"
)

// conversation returns the output of a server: frames of several kinds and sizes.
func conversation(t *testing.T) []byte {
	t.Helper()
	var b bytes.Buffer
	f := http2.NewFramer(&b, nil)
	for _, err := range []error{
		f.WriteSettings(),
		f.WriteHeaders(http2.HeadersFrameParam{StreamID: 1, BlockFragment: make([]byte, 100)}),
		f.WriteContinuation(1, true, make([]byte, 7)),
		f.WriteData(1, false, make([]byte, 300)),
		f.WriteWindowUpdate(3, 5<<20),
		f.WriteData(1, true, nil),
		f.WriteRSTStream(3, http2.ErrCodeCancel),
	} {
		if err != nil {
			t.Fatal(err)
		}
	}
	return b.Bytes()
}

func TestFrames_ChunksOfAnySize_AreTheSameFrames(t *testing.T) {
	all := conversation(t)
	for size := 1; size <= len(all); size++ {
		var f frames
		var kinds []http2.FrameType
		before := 0
		for chunk := range slices.Chunk(all, size) {
			f.follow(chunk, func(h frame) {
				kinds = append(kinds, h.kind)
				if got := all[before+h.at+3]; http2.FrameType(got) != h.kind {
					t.Fatalf("chunks of %d: a %v is said to begin at %d", size, h.kind, before+h.at)
				}
				if h.kind == http2.FrameWindowUpdate && (h.stream != 3 || increment(all[before+h.at:]) != 5<<20) {
					t.Errorf("chunks of %d: %+v", size, h)
				}
			})
			before += len(chunk)
		}
		want := []http2.FrameType{
			http2.FrameSettings, http2.FrameHeaders, http2.FrameContinuation, http2.FrameData, http2.FrameWindowUpdate, http2.FrameData, http2.FrameRSTStream,
		}
		if !slices.Equal(kinds, want) || !f.between() {
			t.Errorf("chunks of %d: %v, between: %v", size, kinds, f.between())
		}
	}
}

func TestFrames_HeadersThatGoOn_TakeNothingBetween(t *testing.T) {
	all := conversation(t)
	var f frames
	f.follow(all[:headerSize+headerSize+100], func(frame) {})
	if f.between() {
		t.Error("a frame may stand between HEADERS and CONTINUATION")
	}
}
