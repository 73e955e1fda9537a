package wire

import (
	"strings"
	"testing"

	"google.golang.org/protobuf/proto"

	linkpb "reparto/gen/reparto/link/v1"
	pb "reparto/gen/reparto/v1"
	"reparto/internal/test/testkit"
)

// isRare reports whether the library handles a frame with this field. The test of the generator
// adds fields that are named rare_*.
func isRare(path string) bool {
	first, _, _ := strings.Cut(path, ".")
	switch first {
	case "limits", "register", "progress", "ack", "report", "hello", "running", "resume", "describe", "descriptions":
		return true
	}
	return strings.Contains(path, "rare_")
}

// variants returns a message of the type of m for each field, and one with all fields that are
// not rare. They are keyed by the path of the field.
func variants(m proto.Message) map[string]proto.Message {
	all := map[string]proto.Message{"*": proto.Clone(m)}
	testkit.FillMessage(all["*"], func(path string) bool { return !isRare(path) })
	for _, path := range testkit.FieldPaths(m) {
		all[path] = proto.Clone(m)
		testkit.FillMessage(all[path], testkit.Only(path))
	}
	return all
}

func TestCodec_EveryField_Arrives(t *testing.T) {
	for _, kind := range kinds {
		for path, m := range variants(kind()) {
			encoded := encode(t, m)
			if read, err := compareWithLibrary(t, m, encoded); err != nil || !proto.Equal(read, m) {
				t.Errorf("%T, %s: read %v, %v; want %v", m, path, read, err, m)
			}
			var w writer
			d := decoder{b: encoded}
			w.hintOf(m)
			if d.read(kind()); w.useLibrary != isRare(path) || d.useLibrary != isRare(path) {
				t.Errorf("%T, %s: the library encodes it: %t, and decodes it: %t", m, path, w.useLibrary, d.useLibrary)
			}
		}
	}
}

func TestLink_EveryField_Arrives(t *testing.T) {
	var reader LinkReader
	for path, m := range variants(&linkpb.Message{}) {
		encoded, err := MarshalLink(nil, m.(*linkpb.Message))
		if err != nil {
			t.Fatal(err)
		}
		theirs := &linkpb.Message{}
		if err := proto.Unmarshal(encoded, theirs); err != nil || !proto.Equal(theirs, m) {
			t.Errorf("%s: the library reads %v, %v; want %v", path, theirs, err, m)
		}
		if own, err := reader.Unmarshal(encoded); err != nil || !proto.Equal(own, m) {
			t.Errorf("%s: the reader reads %v, %v; want %v", path, own, err, m)
		}
		if own := new(LinkReader).read(encoded); own == isRare(path) {
			t.Errorf("%s: decoded without the library: %t", path, own)
		}
	}
}

func TestUnmarshal_SplitAtEveryByte_NeedsNoLibrary(t *testing.T) {
	m := variants(&pb.EnqueueRequest{})["*"]
	data := split(encode(t, m), 1)
	d, read := decoder{buffers: data, bytesAfter: data.Len()}, &pb.EnqueueRequest{}
	if d.read(read); d.useLibrary || !proto.Equal(read, m) {
		t.Errorf("left to the library: %t; read %v", d.useLibrary, read)
	}
}
