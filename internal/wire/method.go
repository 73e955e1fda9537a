package wire

import "google.golang.org/protobuf/encoding/protowire"

// Raw is a message of any type that stays encoded; pass a *Raw to the Codec. Unmarshal moves
// the bytes out of gRPC's receive buffers. Marshal sends them without a copy, so they must
// not be modified afterwards.
type Raw []byte

// resultMetadataField is the number of the metadata in a worker's result, and in a peer's.
const resultMetadataField = 35

func (w *writer) resultMetadata(m map[string]string) {
	if len(m) > 0 { // inlined, since most results have none
		w.resultEntries(m)
	}
}

func (w *writer) resultEntries(m map[string]string) {
	for k, v := range m {
		w.b = protowire.AppendTag(w.b, resultMetadataField, protowire.BytesType)
		w.b = protowire.AppendVarint(w.b, uint64(2+protowire.SizeBytes(len(k))+protowire.SizeBytes(len(v))))
		w.text(1, k)
		w.text(2, v)
	}
}

// resultMetadata decodes the first field of b, and returns the rest. If that is no entry of a
// result's metadata, it leaves the message to the library and returns nil.
func (d *decoder) resultMetadata(to *map[string]string, b []byte) (rest []byte) {
	if field, kind, n := protowire.ConsumeTag(b); field == resultMetadataField && kind == protowire.BytesType {
		if v, size := protowire.ConsumeBytes(b[n:]); size > 0 {
			d.entry(to, v)
			return b[n+size:]
		}
	}
	d.useLibrary = true
	return nil
}
