package task

import (
	"crypto/sha256"
	"encoding/binary"
	"hash/crc32"
	"maps"
	"slices"
)

// Fingerprint identifies the content of a task. It has FingerprintSize bytes, or is empty.
// Compare two with Matches.
//
// For a payload of up to 512 bytes, it is the SHA-256 of the content. For a larger one, the
// last 8 bytes are a checksum of the content instead, and QuickContent leaves the others zero.
// Version 0.1.0 stored the whole SHA-256 for all sizes; that matches only Content.
type Fingerprint string

// FingerprintSize is the size in bytes of a Fingerprint that is not empty.
const FingerprintSize = sha256.Size

const (
	smallPayload = 512 // bytes; up to this size, a checksum saves little
	hashSize     = FingerprintSize - 8
)

var (
	noHash     = Fingerprint(make([]byte, hashSize))
	castagnoli = crc32.MakeTable(crc32.Castagnoli)
)

// Matches reports whether two fingerprints are of the same content.
func (f Fingerprint) Matches(other Fingerprint) bool {
	switch {
	case len(f) != FingerprintSize || len(other) != FingerprintSize:
		return f == other
	case f.Quick() || other.Quick():
		return f[hashSize:] == other[hashSize:]
	}
	return f[:hashSize] == other[:hashSize]
}

// Quick reports whether the fingerprint has only the checksum.
func (f Fingerprint) Quick() bool { return len(f) == FingerprintSize && f[:hashSize] == noHash }

// Content computes the fingerprint of function, key, payload and metadata. Deadlines and
// retry settings don't count, so that a client may repeat a task with the time that is left.
// The trace context doesn't count either, since it differs each time. Nor does the PayloadMark, which only some
// senders of a payload set.
func (t *Task) Content() Fingerprint {
	sum := t.hash(t.Payload)
	if len(t.Payload) > smallPayload {
		t.checksum(&sum)
	}
	return Fingerprint(sum[:])
}

// QuickContent is like Content, but several times faster for a large payload. It detects an
// accidental difference in the payload, but not a crafted one. Use it only for an ID that a
// client has just generated, to recognize that client's retries.
func (t *Task) QuickContent() Fingerprint {
	if len(t.Payload) <= smallPayload {
		return t.Content()
	}
	var sum [FingerprintSize]byte
	t.checksum(&sum)
	return Fingerprint(sum[:])
}

// checksum sets the last bytes of sum. It reads the payload with the two CRCs that processors
// have instructions for.
func (t *Task) checksum(sum *[FingerprintSize]byte) {
	var short [16]byte
	binary.BigEndian.PutUint64(short[0:], uint64(len(t.Payload)))
	binary.BigEndian.PutUint32(short[8:], crc32.Checksum(t.Payload, castagnoli))
	binary.BigEndian.PutUint32(short[12:], crc32.ChecksumIEEE(t.Payload))
	h := t.hash(short[:])
	copy(sum[hashSize:], h[:])
}

// hash returns the SHA-256 of the content, with payload in place of the task's own.
func (t *Task) hash(payload []byte) (sum [FingerprintSize]byte) {
	h := sha256.New()
	var n [8]byte
	write := func(b []byte) {
		binary.BigEndian.PutUint64(n[:], uint64(len(b)))
		h.Write(n[:])
		h.Write(b)
	}
	write([]byte(t.Function))
	write(payload)
	if t.Blob != nil { // not its key, which is new with each upload
		write([]byte("blob"))
		write(t.Blob.SHA256[:])
	}
	if t.Key != "" {
		write(nil) // no entry of the metadata has an empty name
		write([]byte(t.Key))
	}
	if len(t.Metadata) > 0 {
		for _, k := range slices.Sorted(maps.Keys(t.Metadata)) {
			if k == TraceParent || k == TraceState || k == PayloadMark {
				continue
			}
			write([]byte(k))
			write([]byte(t.Metadata[k]))
		}
	}
	if c := t.OnFinish(); c != nil {
		write([]byte("\xffon_finish")) // no key of metadata, since it is not UTF-8
		write([]byte((&Task{Function: c.Function, Metadata: c.Metadata}).Content()))
	}
	if a := t.After(); a != nil {
		a.hash(write)
	}
	if t.Manual() {
		write([]byte("\xffmanual"))
	}
	h.Sum(sum[:0])
	return sum
}
