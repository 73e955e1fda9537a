package record

import (
	"encoding/binary"
	"math"
	"time"

	"reparto/internal/core/task"
)

// encoding is the first version of the two encodings below. The version is the first
// byte of every value.
//
// ownedEncoding adds an owner to a record. apartEncoding has an owner, which may be
// empty, and attempts with separately stored messages. journalEncoding adds a node journal
// to that, blobEncoding a payload or a result in the blob store, keyEncoding a key, and
// callbackEncoding a callback. taggedEncoding, the last version, has tagged fields after the
// key. A record is written with the lowest version that can represent it.
const (
	encoding         = 1
	ownedEncoding    = 2
	apartEncoding    = 3
	journalEncoding  = 4
	blobEncoding     = 5
	keyEncoding      = 6
	callbackEncoding = 7
	taggedEncoding   = 8
)

// Bits that show which parts of a record follow, in the order of the encoding.
const (
	hasOwnID = 1 << iota
	hasFreshID
	hasFailFast
	hasFingerprint
	hasDeadline
	hasDurable
	hasRunAt
	hasEnqueued
	hasDue
	hasAttempts
	hasFinished
	hasForgetAt
	hasOutcome
	hasWasRunning
	hasFailure
	hasResultApart  // the result is stored separately
	hasPayloadBytes // this part and later ones come last, where older balancers do not read
	hasCountedLost  // if missing, all lost attempts count
	isDelayed       // Durable.Delayed; no part follows, and an older balancer ignores it
	hasPayloadBlob  // since blobEncoding, like hasResultBlob
	hasResultBlob
	hasCallback         // since callbackEncoding; it follows the other fields of Durable
	hasOutput           // like isDelayed, so that an older balancer still reads a task with output
	hasErrorTypes       // they end the value; see appendErrorTypes
	isSubmitted         // Durable.Submitted; like isDelayed
	hasFailedSteps      // they are part of the types of errors, so hasErrorTypes is set too
	hasDefaultTTL       // Durable.DefaultTTL; like isDelayed
	hasDefaultRetention // Durable.DefaultRetention; like isDelayed
	// isJSONString is Outcome.JSONString; like isDelayed. An older balancer would keep a tagged field, also beside
	// the result of a retry.
	isJSONString
)

// version returns the version with which r and its tagged fields are encoded.
func version(r *task.Record, tagged []byte) byte {
	if len(tagged) > 0 {
		return taggedEncoding
	}
	if r.OnFinish() != nil {
		return callbackEncoding
	}
	if r.Key != "" {
		return keyEncoding
	}
	if r.Blob != nil || r.Outcome.Blob != nil {
		return blobEncoding
	}
	if r.Journal != (task.Journal{}) {
		return journalEncoding
	}
	for i := range r.Attempts {
		if MessageApart(&r.Attempts[i]) {
			return apartEncoding
		}
	}
	if r.Owner != "" {
		return ownedEncoding
	}
	return encoding
}

// MessageInline is the maximum size, in bytes, of an attempt's message within a record.
// Longer ones are stored separately, because a record is written again with each change
// of its task.
const MessageInline = 256

// MessageApart reports whether the message of an attempt is stored separately from the
// record.
func MessageApart(a *task.Attempt) bool {
	return a.Failure != nil && len(a.Failure.Message) > MessageInline
}

// Append appends r to b without its ID, payload and metadata. It also leaves out the
// result if resultApart is set, and the texts that are stored separately (see Text).
//
// State, function and owner come first, so that a listing can filter without decoding
// the rest.
func Append(b []byte, r *task.Record, resultApart bool) []byte {
	tagged := encodeTagged(r)
	v := version(r, tagged)
	b = append(b, v, byte(r.State))
	b = appendString(b, r.Function)
	if v >= ownedEncoding {
		b = appendString(b, r.Owner)
	}
	if v >= journalEncoding {
		b = binary.AppendUvarint(b, uint64(r.Journal.ID))
		b = binary.AppendUvarint(b, uint64(r.Journal.Epoch))
	}
	if v >= keyEncoding {
		b = appendString(b, r.Key)
	}
	if v >= taggedEncoding {
		b = appendBytes(b, tagged)
	}
	flags := flagsOf(r)
	if resultApart {
		flags |= hasResultApart
	}
	b = binary.AppendUvarint(b, flags)
	if flags&hasFingerprint != 0 {
		b = append(b, r.Fingerprint...)
	}
	b = appendTimeIf(b, flags&hasDeadline, r.Deadline)
	b = binary.AppendVarint(b, int64(r.AttemptTimeout))
	b = binary.AppendVarint(b, int64(r.MaxAttempts))
	b = binary.AppendVarint(b, int64(r.Priority))
	if flags&hasDurable != 0 {
		b = appendDurable(b, r.Durable, flags)
	}
	if flags&hasCallback != 0 {
		b = appendCallback(b, r.OnFinish())
	}
	b = binary.AppendUvarint(b, r.Seq)
	b = appendTimeIf(b, flags&hasEnqueued, r.Enqueued)
	b = appendTimeIf(b, flags&hasDue, r.Due)
	b = binary.AppendVarint(b, int64(r.FailedAttempts))
	b = binary.AppendVarint(b, int64(r.LostAttempts))
	b = appendTimeIf(b, flags&hasFinished, r.Finished)
	b = appendTimeIf(b, flags&hasForgetAt, r.ForgetAt)
	if flags&hasOutcome != 0 {
		b = appendOutcome(b, &r.Outcome, flags)
	}
	if flags&hasAttempts != 0 {
		b = binary.AppendUvarint(b, uint64(len(r.Attempts)))
		for i := range r.Attempts {
			b = appendAttempt(b, &r.Attempts[i])
		}
	}
	if flags&hasPayloadBytes != 0 {
		b = binary.AppendVarint(b, int64(r.PayloadBytes))
	}
	if flags&hasCountedLost != 0 {
		b = binary.AppendVarint(b, int64(r.CountedLost))
	}
	if flags&hasPayloadBlob != 0 {
		b = appendBlob(b, r.Blob)
	}
	if flags&hasResultBlob != 0 {
		b = appendBlob(b, r.Outcome.Blob)
	}
	if flags&hasErrorTypes != 0 {
		b = appendErrorTypes(b, r, flags)
	}
	return b
}

func appendBlob(b []byte, o *task.Blob) []byte {
	b = appendString(b, o.Key)
	b = binary.AppendVarint(b, o.Size)
	return append(b, o.SHA256[:]...)
}

func flagsOf(r *task.Record) uint64 {
	o := &r.Outcome
	var flags uint64
	for _, f := range [...]struct {
		set bool
		bit uint64
	}{
		{r.OwnID, hasOwnID},
		{r.FreshID, hasFreshID},
		{r.FailFast, hasFailFast},
		{r.Fingerprint != "", hasFingerprint},
		{!r.Deadline.IsZero(), hasDeadline},
		{r.Durable != nil, hasDurable},
		{r.Durable != nil && !r.Durable.RunAt.IsZero(), hasRunAt},
		{r.Durable != nil && r.Durable.Delayed, isDelayed},
		{r.Durable != nil && r.Durable.Submitted, isSubmitted},
		{r.Durable != nil && r.Durable.DefaultTTL, hasDefaultTTL},
		{r.Durable != nil && r.Durable.DefaultRetention, hasDefaultRetention},
		{!r.Enqueued.IsZero(), hasEnqueued},
		{!r.Due.IsZero(), hasDue},
		{len(r.Attempts) > 0, hasAttempts},
		{!r.Finished.IsZero(), hasFinished},
		{!r.ForgetAt.IsZero(), hasForgetAt},
		{o.State != 0 || len(o.Result) > 0 || o.Failure != nil || o.Attempt != 0 || o.WorkerID != "", hasOutcome},
		{o.WasRunning, hasWasRunning},
		{o.JSONString, isJSONString},
		{o.Failure != nil, hasFailure},
		{r.PayloadBytes != 0, hasPayloadBytes},
		{r.LostAttempts != r.CountedLost, hasCountedLost},
		{r.Blob != nil, hasPayloadBlob},
		{o.Blob != nil, hasResultBlob},
		{r.OnFinish() != nil, hasCallback},
		{r.HasOutput, hasOutput},
		{anyErrorType(r), hasErrorTypes},
		{anyFailedStep(r), hasErrorTypes | hasFailedSteps},
	} {
		if f.set {
			flags |= f.bit
		}
	}
	return flags
}

func appendDurable(b []byte, d *task.Durable, flags uint64) []byte {
	b = appendTimeIf(b, flags&hasRunAt, d.RunAt)
	b = binary.AppendVarint(b, int64(d.Backoff.Initial))
	b = appendFloat(b, d.Backoff.Multiplier)
	b = binary.AppendVarint(b, int64(d.Backoff.Maximum))
	b = appendFloat(b, d.Backoff.Jitter)
	b = binary.AppendVarint(b, int64(d.TTL))
	return binary.AppendVarint(b, int64(d.Retention))
}

func appendOutcome(b []byte, o *task.Outcome, flags uint64) []byte {
	b = append(b, byte(o.State))
	b = binary.AppendVarint(b, int64(o.Attempt))
	b = appendString(b, o.WorkerID)
	if flags&hasFailure != 0 {
		b = appendFailure(b, o.Failure)
	}
	if flags&hasResultApart != 0 {
		return b
	}
	return appendBytes(b, o.Result)
}

// Flags of an attempt.
const (
	attemptEnded = 1 << iota
	attemptFailed
	attemptStarted
	attemptMessageApart
	attemptPrincipal
	attemptStack // stored separately; an older balancer ignores it
)

func appendAttempt(b []byte, a *task.Attempt) []byte {
	var flags byte
	if !a.Ended.IsZero() {
		flags |= attemptEnded
	}
	if a.Failure != nil {
		flags |= attemptFailed
	}
	if !a.Started.IsZero() {
		flags |= attemptStarted
	}
	if MessageApart(a) {
		flags |= attemptMessageApart
	}
	if a.Stack() != "" {
		flags |= attemptStack
	}
	if a.Principal != "" {
		flags |= attemptPrincipal
	}
	b = append(b, flags)
	b = binary.AppendVarint(b, int64(a.Number))
	b = binary.LittleEndian.AppendUint64(b, a.Token)
	b = appendString(b, a.WorkerID)
	if a.Principal != "" {
		b = appendString(b, a.Principal)
	}
	b = appendTimeIf(b, uint64(flags&attemptStarted), a.Started)
	b = appendTimeIf(b, uint64(flags&attemptEnded), a.Ended)
	if a.Failure == nil {
		return b
	}
	if flags&attemptMessageApart != 0 {
		short := *a.Failure
		short.Message = ""
		return appendFailure(b, &short)
	}
	return appendFailure(b, a.Failure)
}

func appendFailure(b []byte, f *task.Failure) []byte {
	b = appendString(b, f.Reason)
	b = appendString(b, f.Message)
	retry := byte(0)
	if f.Retry {
		retry = 1
	}
	b = append(b, retry)
	return binary.AppendVarint(b, int64(f.RetryAfter))
}

// AppendContent appends the parts of a task that most changes leave as they are: metadata and payload.
func AppendContent(b []byte, t *task.Task) []byte {
	b = append(b, encoding)
	b = binary.AppendUvarint(b, uint64(len(t.Metadata)))
	for k, v := range t.Metadata {
		b = appendString(b, k)
		b = appendString(b, v)
	}
	return append(b, t.Payload...)
}

func appendString(b []byte, s string) []byte {
	return append(binary.AppendUvarint(b, uint64(len(s))), s...)
}

func appendBytes(b, s []byte) []byte {
	return append(binary.AppendUvarint(b, uint64(len(s))), s...)
}

func appendFloat(b []byte, f float64) []byte {
	return binary.LittleEndian.AppendUint64(b, math.Float64bits(f))
}

func appendTimeIf(b []byte, set uint64, t time.Time) []byte {
	if set == 0 {
		return b
	}
	return binary.LittleEndian.AppendUint64(b, uint64(Nanos(t)))
}

// Nanos returns t in nanoseconds since 1970. Times before 1678 or after 2261 are
// replaced by the minimum or maximum of int64.
func Nanos(t time.Time) int64 {
	switch s := t.Unix(); {
	case s >= math.MaxInt64/int64(time.Second):
		return math.MaxInt64
	case s <= math.MinInt64/int64(time.Second):
		return math.MinInt64
	}
	return t.UnixNano()
}
