package file

import (
	"context"
	"encoding/hex"
	"encoding/json"
	"errors"
	"fmt"
	"io/fs"
	"net/http"
	"path"
	"strings"
	"time"

	"reparto/internal/blob"
)

// Upload implements blob.Store.
func (s *Store) Upload(_ context.Context, o blob.Object, id string, ttl time.Duration) (blob.Upload, error) {
	if err := o.Check(); err != nil {
		return blob.Upload{}, err
	}
	if id != "" && id != uploadID(o) {
		return blob.Upload{}, fmt.Errorf("%w: it has changed since its upload was begun; begin another one", blob.ErrDamaged)
	}
	up := blob.Upload{ID: uploadID(o)}
	if o.Size <= blob.PartSize {
		up.ID = ""
	}
	for n := range o.PartCount() {
		offset, size, digest := o.Part(n)
		if up.ID != "" && s.has(o, n) {
			continue
		}
		g := grant{method: http.MethodPut, key: o.Key, part: n, size: size, digest: digest, whole: o}
		up.Parts = append(up.Parts, blob.Part{Request: s.sign(g, ttl), Offset: offset, Size: size})
	}
	return up, nil
}

// Complete implements blob.Store.
func (s *Store) Complete(_ context.Context, o blob.Object, _ string) error {
	if err := blob.CheckKey(o.Key); err != nil {
		return err
	}
	i, err := s.stat(o.Key)
	switch {
	case err == nil && (i.Size != o.Size || i.SHA256 != o.SHA256):
		return blob.ErrDamaged
	case !errors.Is(err, blob.ErrNotFound):
		return err
	}
	missing := 0
	for n := range o.PartCount() {
		if !s.has(o, n) {
			missing++
		}
	}
	switch missing {
	case 0:
		return s.finish(o)
	case o.PartCount():
		return blob.ErrNotFound
	}
	return fmt.Errorf("%w: %d of %d parts are missing", blob.ErrIncomplete, missing, o.PartCount())
}

// finish completes an object by writing its description. All parts must be on disk.
func (s *Store) finish(o blob.Object) error {
	text, err := json.Marshal(record{Size: o.Size, SHA256: hex.EncodeToString(o.SHA256[:])})
	if err != nil {
		return err
	}
	dir := path.Join(objects, o.Key)
	temporary, err := s.write(dir, strings.NewReader(string(text)))
	if errors.Is(err, fs.ErrNotExist) {
		return blob.ErrNotFound // deleted meanwhile
	}
	if err == nil {
		err = s.root.Rename(temporary, path.Join(dir, about))
	}
	if err == nil {
		err = s.sync(dir)
	}
	return s.explain(err)
}

// has reports whether a part is on the disk.
func (s *Store) has(o blob.Object, n int) bool {
	i, err := s.root.Stat(partName(o, n))
	return err == nil && i.Size() == partSize(o, n)
}

func partSize(o blob.Object, n int) int64 { return min(blob.PartSize, o.Size-int64(n)*blob.PartSize) }

// uploadID is derived from the content, so that parts of different contents are never mixed.
func uploadID(o blob.Object) string { return hex.EncodeToString(o.SHA256[:16]) }

func partName(o blob.Object, n int) string {
	return path.Join(objects, o.Key, fmt.Sprintf("+%s.%04d", uploadID(o), n))
}
