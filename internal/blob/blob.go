// Package blob describes stores for payloads and results that are too large for messages.
//
// The balancer returns signed HTTP requests that expire, and clients and workers send them
// to the store. With S3 these requests bypass the balancer; a store in a directory serves
// them on the balancer's HTTP port.
//
//	store, err := stores.Open(ctx, "s3://bucket/prefix", stores.Options{})
//
//	o, err := blob.Describe(file)                      // the sender: size and digests
//	o.Key = blob.NewKey(time.Now(), taskID)            // the balancer
//	up, err := store.Upload(ctx, o, "", time.Hour)     // the balancer
//	for _, p := range up.Parts { … }                   // the sender: PUT these bytes to p.URL
//	err = store.Complete(ctx, o, up.ID)                // the balancer: is the whole object there?
//
//	get, err := store.Download(ctx, o.Key, time.Hour)  // the balancer
//	body := blob.Verify(response.Body, o)              // the receiver: GET get.URL
//
// The store refuses bytes of any other length or digest than announced. The receiver checks
// the digest again, so damage on the way or on a disk is an error and never a wrong payload.
//
// This package needs only the standard library, so SDKs may import it.
package blob

import (
	"context"
	"errors"
	"io"
	"iter"
	"time"
)

// PartSize is the size of each part of an upload but the last. An object of at most this
// size is uploaded with one request.
const PartSize = 64 << 20

// MaxSize is the largest size of an object in bytes: 256 GiB.
const MaxSize = 4096 * PartSize

// MaxTTL is the longest time for which S3 accepts a signed request.
const MaxTTL = 7 * 24 * time.Hour

// Errors on which callers branch. Any other error means that the store can't be used at
// present: it is unreachable, overloaded or misconfigured, and its text says what to do. The
// same call may succeed later.
var (
	// ErrNotFound means that the store has no such object.
	ErrNotFound = errors.New("no such object in the blob store")
	// ErrIncomplete means that parts of an upload are missing. Upload returns them.
	ErrIncomplete = errors.New("the upload is incomplete")
	// ErrDamaged means that the bytes are not those that were announced.
	ErrDamaged = errors.New("the object has another size or digest than announced")
)

// Object describes the content of an object. Describe computes it.
type Object struct {
	// Key is unique; see NewKey and CheckKey. Some servers can't have both "a" and "a/b".
	Key    string
	Size   int64
	SHA256 [32]byte // digest of the whole content
	// Parts contains the digest of each part if Size is greater than PartSize. Only Upload
	// needs it.
	Parts [][32]byte
}

// Info is the metadata of a stored object.
type Info struct {
	Key     string
	Size    int64
	SHA256  [32]byte  // set by Stat only; may be zero for an object of Put
	Created time.Time // by the clock of the store
}

// Unfinished is an upload that was begun and not completed.
type Unfinished struct {
	Key   string
	ID    string
	Begun time.Time // by the clock of the store
}

// Request is an HTTP request that anyone may make until it expires. The URL is a secret: it
// must not appear in logs, traces or listings.
type Request struct {
	URL     string
	Header  map[string]string // must be sent exactly like this
	Expires time.Time         // may be earlier than asked for, if the credentials expire earlier
}

// Part is a PUT request for the bytes from Offset to Offset+Size. Its Content-Length must be
// Size; a body of unknown length (chunked) is refused. Parts may be sent in any order, in
// parallel, and again.
type Part struct {
	Request
	Offset, Size int64
}

// Upload lists the requests that are left to make. After all have succeeded, call
// Store.Complete.
type Upload struct {
	ID    string // continues and completes the upload; empty if it has one part
	Parts []Part
}

// Problem is a fault in the setup of a store.
type Problem struct {
	Said string // describes the fault
	Do   string // says how to repair it
}

// Store keeps large payloads and results outside of the balancer. Its methods may be called
// concurrently. No error contains a URL or a credential.
//
// Each request to a server has a time limit, so all methods return if the server hangs. Those of
// Complete and Unfinished are longer, since these are slow on some servers. A directory has no
// such limit: if its disk hangs, so do the methods.
type Store interface {
	// Upload returns the requests that upload o. An empty id begins an upload; the ID of an
	// earlier one continues it, and only the missing parts are returned, with new requests.
	// If that upload is gone, the error is ErrNotFound; if it was for another content,
	// ErrDamaged. o must be valid (Object.Check). The requests expire after ttl, at most MaxTTL.
	Upload(ctx context.Context, o Object, id string, ttl time.Duration) (Upload, error)
	// Complete returns nil if the store has the whole of o, and joins its parts if they are
	// not joined yet. It may be repeated. The error is ErrNotFound or ErrIncomplete if bytes
	// are missing, and ErrDamaged if the store has another content.
	Complete(ctx context.Context, o Object, id string) error
	// Put stores a content of unknown size under a new key, as it arrives and with less than 10 MiB of
	// memory. The result has no Parts. If content or the store fails, Put deletes what it has written.
	Put(ctx context.Context, key string, content io.Reader) (Object, error)
	// Download returns a GET request, which supports ranges and expires after ttl. It does not
	// ask the store, so the object may be missing.
	Download(ctx context.Context, key string, ttl time.Duration) (Request, error)

	// Stat returns the metadata of a completed object, or ErrNotFound.
	Stat(ctx context.Context, key string) (Info, error)
	// Read returns the content, for peers that can't download it themselves. The reader
	// returns ErrDamaged in place of io.EOF if the content is not o. ctx must stay valid until
	// the reader is closed.
	Read(ctx context.Context, o Object) (io.ReadCloser, error)

	// Delete deletes objects. It ignores missing ones.
	Delete(ctx context.Context, keys ...string) error
	// Abort deletes an upload that is not completed. It ignores a missing one.
	Abort(ctx context.Context, key, id string) error
	// List yields the completed objects in the order of their keys, beginning after a key. An
	// error ends it.
	List(ctx context.Context, after string) iter.Seq2[Info, error]
	// Unfinished yields the uploads that were begun and not completed, in any order. An error
	// ends it.
	Unfinished(ctx context.Context) iter.Seq2[Unfinished, error]

	// Check looks for faults in the setup: access, rights, clock, and rules that delete
	// objects too early or never. keep is how long objects must be retained.
	Check(ctx context.Context, keep time.Duration) []Problem
	// Probe returns why the store would refuse an upload of so many bytes now, or nil. It may write and delete a sample
	// of a few MiB, so it can miss that a larger object would not fit.
	Probe(ctx context.Context, size int64) error
	// Close releases connections and files. Requests that were signed stay valid.
	Close() error
}

// Receiver is a Store that receives the bytes of uploads itself, and so sees each refusal.
type Receiver interface {
	// OnRefusal sets a function that gets the size of each write that has failed, as for Store.Probe. The sender may
	// have caused the failure. report must not block. Call OnRefusal before the first upload.
	OnRefusal(report func(size int64))
}
