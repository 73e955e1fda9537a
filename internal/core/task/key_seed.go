package task

import (
	"crypto/sha256"
	"encoding/binary"
	"time"
)

// KeySeed is what the idempotency keys of a task's steps derive from; see AssignTask.key_seed in worker.proto. The
// zero value stands for none.
type KeySeed [16]byte

// KeySeed returns that of a durable task with this Record.Origin. Never change the result: a task that continues
// after an upgrade would repeat its effects.
func (t *Task) KeySeed(origin time.Time) KeySeed {
	var enqueued int64
	// The ID of a child is unique without a time, and the retry of its parent may have to store it anew.
	if t.Parent() == nil {
		enqueued = origin.UnixNano()
	}
	b := make([]byte, 0, 8+4+MaxIDLen)
	b = binary.BigEndian.AppendUint64(b, uint64(enqueued))
	b = binary.BigEndian.AppendUint32(b, uint32(t.Run().Rewinds))
	sum := sha256.Sum256(append(b, t.ID...))
	return KeySeed(sum[:])
}

// Bytes returns the memory of k, or nil for the zero value.
func (k *KeySeed) Bytes() []byte {
	if *k == (KeySeed{}) {
		return nil
	}
	return k[:]
}
