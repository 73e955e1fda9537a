package task

import (
	"encoding/binary"
	"fmt"
	"reflect"
	"strings"
	"testing"
)

func TestInput_JSONString_ComesBackFromANoteOfTheOldForm(t *testing.T) {
	for _, in := range []Input{
		{TaskID: "t", State: Succeeded, Result: []byte(`"Ada"`)},
		{TaskID: strings.Repeat("t", MaxIDLen), State: Succeeded, Result: []byte(`"Ada"`)},
		{TaskID: "t", State: Succeeded, Blob: &Blob{Key: "k", Size: 5}},
	} {
		plain := in.encode()
		for _, in.JSONString = range []bool{false, true} {
			note := in.encode()
			var got Input
			if !got.decode(note) || !reflect.DeepEqual(got, in) {
				t.Errorf("got %+v, want %+v", got, in)
			}
			// This is how 0.12.0 reads the note.
			length, size := binary.Uvarint(note[2:])
			rewritten := append(binary.AppendUvarint(note[:2:2], length), note[2+size:]...)
			if string(rewritten) != string(plain) {
				t.Errorf("0.12.0 reads %q as %q, want %q", note, rewritten, plain)
			}
		}
	}
}

func TestPayloadMetadata_JSONString_HasTheMarkIfThereIsRoom(t *testing.T) {
	full := map[string]string{}
	for i := range MaxMetadataItems {
		full[fmt.Sprint(i)] = ""
	}
	ada := []byte(`"Ada"`)
	for name, c := range map[string]struct {
		in       Input
		metadata map[string]string
		want     string
	}{
		"plain":   {Input{Result: ada}, nil, ""},
		"marked":  {Input{Result: ada, JSONString: true}, map[string]string{"k": "v"}, "3100888287"},
		"blob":    {Input{Blob: &Blob{SHA256: [32]byte{1}}, JSONString: true}, nil, "01" + strings.Repeat("0", 62)},
		"no room": {Input{Result: ada, JSONString: true}, full, ""},
	} {
		got := c.in.PayloadMetadata(c.metadata)
		if got[PayloadMark] != c.want || got["k"] != c.metadata["k"] || c.metadata[PayloadMark] != "" {
			t.Errorf("%s: got %v from %v", name, got, c.metadata)
		}
	}
}
