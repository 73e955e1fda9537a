package blob

import (
	"crypto/rand"
	"crypto/sha256"
	"errors"
	"fmt"
	"hash"
	"io"
	"strings"
	"time"
)

// maxKeyLen leaves room for a prefix below the 1,024 bytes that S3 allows.
const maxKeyLen = 512

// Describe reads all of r and returns its size and digests, without a key. It needs little
// memory.
func Describe(r io.Reader) (Object, error) {
	var o Object
	whole, part := sha256.New(), sha256.New()
	to := io.Writer(whole) // the first part's digest is the whole one up to there
	for {
		n, err := io.CopyN(to, r, PartSize)
		if err != nil && !errors.Is(err, io.EOF) {
			return Object{}, err
		}
		switch o.Size += n; {
		case len(o.Parts) == 0:
			o.Parts = append(o.Parts, [32]byte(whole.Sum(nil)))
		case n > 0:
			o.Parts = append(o.Parts, [32]byte(part.Sum(nil)))
		}
		if n < PartSize {
			break
		}
		part.Reset()
		to = io.MultiWriter(whole, part)
	}
	o.SHA256 = [32]byte(whole.Sum(nil))
	if o.Size <= PartSize {
		o.Parts = nil
	}
	return o, nil
}

// Check returns an error unless Upload accepts the object.
func (o Object) Check() error {
	if err := CheckKey(o.Key); err != nil {
		return err
	}
	parts := 0
	if o.Size > PartSize {
		parts = o.PartCount()
	}
	switch {
	case o.Size < 0 || o.Size > MaxSize:
		return fmt.Errorf("invalid size of an object: %d: want 0 to %d bytes", o.Size, int64(MaxSize))
	case len(o.Parts) != parts:
		return fmt.Errorf("invalid digests of an object: %d of its parts: want %d, one for each %d MiB", len(o.Parts), parts, PartSize>>20)
	}
	return nil
}

// PartCount returns the number of requests that upload the object.
func (o Object) PartCount() int { return int(max(1, (o.Size+PartSize-1)/PartSize)) }

// Part returns the byte range and the digest of part n, from 0 to PartCount()-1.
func (o Object) Part(n int) (offset, size int64, digest [32]byte) {
	if len(o.Parts) == 0 {
		return 0, o.Size, o.SHA256
	}
	offset = int64(n) * PartSize
	return offset, min(PartSize, o.Size-offset), o.Parts[n]
}

// NewKey returns a key that is unique and can't be guessed: the day, the task's ID and
// random characters. The ID may be empty.
func NewKey(now time.Time, task string) string {
	task = strings.Map(func(r rune) rune {
		if r < 0x80 && plain(byte(r)) {
			return r
		}
		return '_'
	}, task)
	if task == "" || task[0] == '.' {
		task = "_" + task
	}
	return now.UTC().Format("2006-01-02") + "/" + task[:min(len(task), 200)] + "/" + rand.Text()
}

// CheckKey returns an error unless key is a relative path of letters, digits and ._- of at
// most 512 bytes. No path segment may be empty or begin with a dot.
func CheckKey(key string) error {
	valid := len(key) <= maxKeyLen
	for part := range strings.SplitSeq(key, "/") {
		valid = valid && part != "" && part[0] != '.'
		for i := range len(part) {
			valid = valid && plain(part[i])
		}
	}
	if !valid {
		return fmt.Errorf("invalid key of an object: %.100q: want one that the balancer returned", key)
	}
	return nil
}

func plain(c byte) bool {
	return c >= 'a' && c <= 'z' || c >= 'A' && c <= 'Z' || c >= '0' && c <= '9' || c == '.' || c == '_' || c == '-'
}

// Verify returns a reader that returns ErrDamaged in place of io.EOF unless r contains
// exactly the content of o. It never returns more than o.Size bytes. Bytes that were read
// before may be wrong: use them only after io.EOF.
func Verify(r io.Reader, o Object) io.Reader {
	return &verifier{r: r, left: o.Size, want: o.SHA256, hash: sha256.New()}
}

type verifier struct {
	r    io.Reader
	left int64
	want [32]byte
	hash hash.Hash
	err  error
}

func (v *verifier) Read(p []byte) (int, error) {
	if v.err != nil {
		return 0, v.err
	}
	if int64(len(p)) > v.left+1 {
		p = p[:v.left+1] // one extra byte detects oversized content
	}
	n, err := v.r.Read(p)
	if int64(n) > v.left {
		n, err = int(v.left), ErrDamaged
	}
	v.hash.Write(p[:n])
	v.left -= int64(n)
	if errors.Is(err, io.EOF) && (v.left > 0 || [32]byte(v.hash.Sum(nil)) != v.want) {
		err = ErrDamaged
	}
	v.err = err
	return n, err
}
