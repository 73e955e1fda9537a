package file

import (
	"bufio"
	"context"
	"crypto/sha256"
	"errors"
	"io"
	"path"

	"reparto/internal/blob"
)

// Put implements blob.Store.
func (s *Store) Put(_ context.Context, key string, content io.Reader) (blob.Object, error) {
	if err := blob.CheckKey(key); err != nil {
		return blob.Object{}, err
	}
	counted := &roomChecker{s: s, content: content, checked: 1} // an empty object needs no room
	o, err := s.writeObject(key, counted)
	if err != nil {
		_ = s.remove(key) // Unfinished yields what stays
		if !counted.senderFailed {
			s.refused(counted.checked)
		}
		return blob.Object{}, err
	}
	return o, nil
}

// writeObject writes temporary parts first, since their names have the digest of the whole content.
func (s *Store) writeObject(key string, counted *roomChecker) (blob.Object, error) {
	digest := sha256.New()
	rest := bufio.NewReader(io.TeeReader(counted, digest))
	var temporaries []string
	for {
		name, err := s.writeIn(path.Join(objects, key), io.LimitReader(rest, blob.PartSize))
		if err != nil {
			return blob.Object{}, s.explain(err)
		}
		temporaries = append(temporaries, name)
		if _, err = rest.Peek(1); errors.Is(err, io.EOF) {
			break
		}
		if err != nil {
			return blob.Object{}, s.explain(err)
		}
	}
	o := blob.Object{Key: key, Size: counted.read, SHA256: [32]byte(digest.Sum(nil))}
	for n, name := range temporaries {
		if err := s.root.Rename(name, partName(o, n)); err != nil {
			return blob.Object{}, s.explain(err)
		}
	}
	return o, s.finish(o)
}

// roomStep is how many bytes of unknown content are written between two looks at the free space.
const roomStep = 4 << 20

// roomChecker reads a content while the disk has room for it.
type roomChecker struct {
	s       *Store
	content io.Reader
	read    int64
	checked int64 // it has asked for the room for so many bytes

	senderFailed bool // content has returned an error
}

func (r *roomChecker) Read(p []byte) (int, error) {
	if r.read >= r.checked {
		r.checked = r.read + roomStep
		if !r.s.hasRoom(roomStep) {
			return 0, errNoRoom
		}
	}
	n, err := r.content.Read(p)
	r.read += int64(n)
	r.senderFailed = r.senderFailed || err != nil && !errors.Is(err, io.EOF)
	return n, err
}
