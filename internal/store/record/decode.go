package record

import (
	"encoding/binary"
	"errors"
	"fmt"
	"math"
	"time"

	"reparto/internal/core/task"
)

// ErrDamaged marks values that differ from those written.
var ErrDamaged = errors.New("the data is damaged")

var errTruncated = fmt.Errorf("a stored value ends too early or has a length that can't be: %w", ErrDamaged)

// Decoder decodes values. It shares memory for strings that many records have in
// common, so use one Decoder for a whole scan. It must not be used concurrently. The
// zero Decoder is ready to use.
type Decoder struct {
	names     map[string]string // names of functions and workers, each stored once
	durable   *task.Durable     // the last one; the next record often has the same
	lastShelf decodedShelf

	// Apart holds the texts of the last record that are stored separately. The next call of
	// Record overwrites it.
	Apart []Text

	b   []byte
	err error
}

// maxNames limits the table of names. A scan with more workers than this gains little
// from sharing.
const maxNames = 4096

// Parts selects how much of a record is decoded.
type Parts uint8

const (
	Head   Parts = iota // state, function and owner
	Listed              // all except attempts and result, for a listing
	All
)

// Record decodes value into r, which must be zero except for its ID. r does not refer
// to the memory of value afterwards. apart reports whether the result is stored
// separately.
func (d *Decoder) Record(value []byte, r *task.Record, want Parts) (apart bool, err error) {
	d.b, d.err, d.Apart = value, nil, d.Apart[:0]
	version := d.version(taggedEncoding)
	r.State = task.State(d.byte())
	if d.err == nil && (r.State == task.None || r.State > task.Expired) {
		d.err = fmt.Errorf("a stored task has the unknown state %d: %w, or of a newer balancer", r.State, ErrDamaged)
	}
	r.Function = d.name()
	if version >= ownedEncoding {
		r.Owner = d.name()
	}
	if want == Head || d.err != nil {
		return false, d.err
	}
	if version >= journalEncoding {
		r.Journal = task.Journal{ID: uint32(d.uvarint()), Epoch: uint32(d.uvarint())}
	}
	if version >= keyEncoding {
		r.Key = d.name()
	}
	var tagged []byte
	if version >= taggedEncoding {
		tagged = d.take(d.uvarint())
	}
	flags := d.uvarint()
	r.OwnID, r.FreshID, r.FailFast = flags&hasOwnID != 0, flags&hasFreshID != 0, flags&hasFailFast != 0
	r.HasOutput = flags&hasOutput != 0
	if flags&hasFingerprint != 0 {
		r.Fingerprint = task.Fingerprint(d.take(task.FingerprintSize))
	}
	r.Deadline = d.timeIf(flags & hasDeadline)
	r.AttemptTimeout = d.duration()
	r.MaxAttempts = d.int()
	r.Priority = d.int()
	var durable task.Durable
	if flags&hasDurable != 0 {
		durable = d.durablePart(flags)
	}
	if len(tagged) > 0 {
		d.tagged(tagged, r, &durable, want)
	}
	if flags&hasDurable != 0 || durable != (task.Durable{}) {
		r.Durable = d.shared(durable)
	}
	r.Seq = d.uvarint()
	r.Enqueued = d.timeIf(flags & hasEnqueued)
	r.Due = d.timeIf(flags & hasDue)
	r.FailedAttempts = d.int()
	r.LostAttempts = d.int()
	r.Finished = d.timeIf(flags & hasFinished)
	r.ForgetAt = d.timeIf(flags & hasForgetAt)
	r.Outcome.WasRunning = flags&hasWasRunning != 0
	r.Outcome.JSONString = flags&isJSONString != 0
	if flags&hasOutcome != 0 {
		d.outcome(&r.Outcome, flags, want)
	}
	if flags&hasAttempts != 0 && want == All {
		r.Attempts = d.attempts()
	} else if flags&hasAttempts != 0 {
		r.ListedAttempt = d.lastAttempt()
	}
	if flags&hasPayloadBytes != 0 && want == All {
		r.PayloadBytes = d.int()
	}
	r.CountedLost = r.LostAttempts
	if flags&hasCountedLost != 0 && want == All {
		r.CountedLost = d.int()
	}
	if flags&hasPayloadBlob != 0 && want == All {
		r.Blob = d.blob()
	}
	if flags&hasResultBlob != 0 && want == All {
		r.Outcome.Blob = d.blob()
	}
	if flags&hasErrorTypes != 0 {
		d.errorTypes(r, flags, want)
	}
	return flags&hasResultApart != 0, d.err
}

func (d *Decoder) blob() *task.Blob {
	o := &task.Blob{Key: string(d.take(d.uvarint())), Size: d.varint()}
	copy(o.SHA256[:], d.take(uint64(len(o.SHA256))))
	return o
}

func (d *Decoder) durablePart(flags uint64) task.Durable {
	v := task.Durable{RunAt: d.timeIf(flags & hasRunAt), Delayed: flags&isDelayed != 0, Submitted: flags&isSubmitted != 0}
	v.Backoff.Initial = d.duration()
	v.Backoff.Multiplier = d.float()
	v.Backoff.Maximum = d.duration()
	v.Backoff.Jitter = d.float()
	v.TTL = d.duration()
	v.DefaultTTL = flags&hasDefaultTTL != 0
	v.DefaultRetention = flags&hasDefaultRetention != 0
	v.Retention = d.duration()
	if flags&hasCallback != 0 {
		v.OnFinish = d.callback()
	}
	return v
}

// shared returns the Durable of the last record if that equals v.
func (d *Decoder) shared(v task.Durable) *task.Durable {
	if d.durable == nil || *d.durable != v {
		d.durable = new(v) // &v would allocate for every record
	}
	return d.durable
}

func (d *Decoder) outcome(o *task.Outcome, flags uint64, want Parts) {
	o.State = task.State(d.byte())
	o.Attempt = d.int()
	o.WorkerID = d.name()
	if flags&hasFailure != 0 {
		o.Failure = d.failure()
	}
	if flags&hasResultApart != 0 {
		return
	}
	result := d.take(d.uvarint())
	if want == All && len(result) > 0 {
		o.Result = append([]byte(nil), result...)
	}
}

// smallestAttempt is the minimum size of an attempt, in bytes. It prevents a damaged
// count from allocating more memory than the value can need.
const smallestAttempt = 11

func (d *Decoder) attempts() []task.Attempt {
	n := d.uvarint()
	if n > uint64(len(d.b)/smallestAttempt) {
		d.fail()
		return nil
	}
	list := make([]task.Attempt, n)
	for i := range list {
		a := &list[i]
		flags := d.byte()
		a.Number = d.int()
		a.Token = d.fixed()
		a.WorkerID = d.name()
		if flags&attemptPrincipal != 0 {
			a.Principal = d.name()
		}
		a.Started = d.timeIf(uint64(flags & attemptStarted))
		a.Ended = d.timeIf(uint64(flags & attemptEnded))
		if flags&attemptFailed != 0 {
			a.Failure = d.failure()
			if flags&attemptMessageApart != 0 {
				d.Apart = append(d.Apart, Text{Attempt: i})
			}
			if flags&attemptStack != 0 {
				d.Apart = append(d.Apart, Text{Attempt: i, Stack: true})
			}
		}
	}
	return list
}

// lastAttempt steps over the attempts without allocating.
func (d *Decoder) lastAttempt() (a task.AttemptTimes) {
	for n := d.uvarint(); n > 0 && d.err == nil; n-- {
		flags := d.byte()
		a.Number = d.int()
		d.fixed()           // the token
		d.take(d.uvarint()) // the worker
		if flags&attemptPrincipal != 0 {
			d.take(d.uvarint())
		}
		a.Started = d.timeIf(uint64(flags & attemptStarted))
		a.Ended = d.timeIf(uint64(flags & attemptEnded))
		if flags&attemptFailed != 0 {
			d.take(d.uvarint()) // the reason
			d.take(d.uvarint()) // the message
			d.byte()            // Retry
			d.duration()
		}
	}
	return a
}

func (d *Decoder) failure() *task.Failure {
	f := &task.Failure{Reason: d.name(), Message: string(d.take(d.uvarint()))}
	f.Retry = d.byte() == 1
	f.RetryAfter = d.duration()
	return f
}

// Content decodes the output of AppendContent. t does not refer to the memory of value
// afterwards.
func (d *Decoder) Content(value []byte, t *task.Task) error {
	metadata, err := d.Metadata(value)
	if metadata != nil {
		t.Metadata = metadata
	}
	if err == nil && len(d.b) > 0 {
		t.Payload = append([]byte(nil), d.b...)
	}
	return err
}

// Metadata decodes only the metadata in the output of AppendContent.
func (d *Decoder) Metadata(value []byte) (metadata map[string]string, err error) {
	d.b, d.err = value, nil
	d.version(encoding)
	metadata = d.pairs()
	return metadata, d.err
}

// pairs reads a map; nil if it is empty.
func (d *Decoder) pairs() (metadata map[string]string) {
	n := d.uvarint()
	if n > uint64(len(d.b)/2) {
		d.fail()
		return nil
	}
	if n > 0 {
		metadata = make(map[string]string, n)
	}
	for range n {
		k := string(d.take(d.uvarint()))
		metadata[k] = string(d.take(d.uvarint()))
	}
	return metadata
}

// version reads the version of a value. newest is the newest version that can be
// decoded. No later release adds one, so any other is damage.
func (d *Decoder) version(newest byte) byte {
	v := d.byte()
	if d.err == nil && (v < encoding || v > newest) {
		d.err = fmt.Errorf("a stored value has encoding %d, this balancer knows up to %d: %w", v, newest, ErrDamaged)
	}
	return v
}

func (d *Decoder) fail() {
	d.b = nil
	if d.err == nil {
		d.err = errTruncated
	}
}

func (d *Decoder) take(n uint64) []byte {
	if n > uint64(len(d.b)) {
		d.fail()
		return nil
	}
	v := d.b[:n]
	d.b = d.b[n:]
	return v
}

func (d *Decoder) byte() byte {
	if v := d.take(1); v != nil {
		return v[0]
	}
	return 0
}

func (d *Decoder) uvarint() uint64 {
	v, n := binary.Uvarint(d.b)
	if n <= 0 {
		d.fail()
		return 0
	}
	d.b = d.b[n:]
	return v
}

func (d *Decoder) varint() int64 {
	v, n := binary.Varint(d.b)
	if n <= 0 {
		d.fail()
		return 0
	}
	d.b = d.b[n:]
	return v
}

func (d *Decoder) int() int { return int(d.varint()) }

func (d *Decoder) duration() time.Duration { return time.Duration(d.varint()) }

func (d *Decoder) fixed() uint64 {
	if v := d.take(8); v != nil {
		return binary.LittleEndian.Uint64(v)
	}
	return 0
}

func (d *Decoder) float() float64 { return math.Float64frombits(d.fixed()) }

func (d *Decoder) timeIf(set uint64) time.Time {
	if set == 0 {
		return time.Time{}
	}
	return time.Unix(0, int64(d.fixed()))
}

// name reads a string that many records have in common.
func (d *Decoder) name() string {
	v := d.take(d.uvarint())
	if s, ok := d.names[string(v)]; ok {
		return s
	}
	s := string(v)
	if d.names == nil {
		d.names = map[string]string{}
	}
	if len(d.names) < maxNames && len(s) <= task.MaxFunctionLen {
		d.names[s] = s
	}
	return s
}
