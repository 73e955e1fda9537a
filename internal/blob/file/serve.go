package file

import (
	"context"
	"errors"
	"fmt"
	"io"
	"io/fs"
	"net/http"
	"path"
	"strings"
	"time"

	"github.com/cockroachdb/pebble/v2/vfs"

	"reparto/internal/blob"
)

// reserve is the free space that uploads leave on the disk, or a twentieth of a small disk. The
// balancer's store may be on the same disk.
const reserve = 512 << 20

var errNoRoom = errors.New("too little space is left")

// hasRoom reports whether so many more bytes leave the reserve free.
func (s *Store) hasRoom(bytes int64) bool {
	u, err := vfs.Default.GetDiskUsage(s.dir)
	return err != nil || u.AvailBytes >= uint64(bytes)+min(reserve, u.TotalBytes/20)
}

// ServeHTTP serves the requests that Upload and Download return. The path of the request must
// be the key alone: use http.StripPrefix.
func (s *Store) ServeHTTP(w http.ResponseWriter, r *http.Request) {
	if r.Method != http.MethodGet && r.Method != http.MethodHead && r.Method != http.MethodPut {
		w.Header().Set("Allow", "GET, HEAD, PUT")
		http.Error(w, "use GET, HEAD or PUT", http.StatusMethodNotAllowed)
		return
	}
	g, err := s.verify(r.Method, strings.TrimPrefix(r.URL.Path, "/"), r.URL.Query())
	if err != nil {
		http.Error(w, err.Error(), http.StatusForbidden)
		return
	}
	c := idleLimit{http.NewResponseController(w)}
	if r.Method == http.MethodPut {
		s.put(w, r, g, c)
	} else {
		s.get(w, r, g.key, c)
	}
	_ = c.Flush()
	_ = c.SetWriteDeadline(time.Time{}) // it would end the next request on this connection
}

// put receives a part.
func (s *Store) put(w http.ResponseWriter, r *http.Request, g grant, c idleLimit) {
	if r.ContentLength != g.size {
		http.Error(w, fmt.Sprintf("the body must have a Content-Length of %d", g.size), http.StatusBadRequest)
		return
	}
	if !s.hasRoom(g.size) {
		s.refused(g.size)
		http.Error(w, "the disk of the blob store is full", http.StatusInsufficientStorage)
		return
	}
	err := s.receive(idleReader{r.Body, c}, g)
	switch {
	case err == nil:
	case errors.Is(err, blob.ErrDamaged):
		http.Error(w, "the body has another digest than announced", http.StatusBadRequest)
	case full(err):
		s.refused(g.size)
		http.Error(w, "the disk of the blob store is full", http.StatusInsufficientStorage)
	case r.Context().Err() != nil, errors.Is(err, io.ErrUnexpectedEOF):
		http.Error(w, "the body ended early", http.StatusBadRequest)
	default:
		s.refused(g.size)
		http.Error(w, "the blob store can't write: examine it with reparto doctor --blobs", http.StatusInternalServerError)
	}
}

// receive writes a part to the disk. The part gets its name only if its size and digest
// match, so a file with that name is always complete.
func (s *Store) receive(body io.Reader, g grant) error {
	name := partName(g.whole, g.part)
	temporary, err := s.writeIn(path.Dir(name), blob.Verify(body, blob.Object{Size: g.size, SHA256: g.digest}))
	if err != nil {
		return err
	}
	if err := s.root.Rename(temporary, name); err != nil {
		_ = s.root.Remove(temporary)
		return err
	}
	if g.whole.Size > blob.PartSize {
		return s.sync(path.Dir(name))
	}
	return s.finish(g.whole)
}

// writeIn is like write, and first creates the directory.
func (s *Store) writeIn(dir string, content io.Reader) (name string, err error) {
	for range 10 { // a concurrent Delete may remove the directories above, which are empty
		if err = s.root.MkdirAll(dir, 0o700); err == nil {
			name, err = s.write(dir, content)
		}
		if !errors.Is(err, fs.ErrNotExist) {
			break
		}
	}
	return name, err
}

// get sends an object, or the ranges of it that were asked for.
func (s *Store) get(w http.ResponseWriter, r *http.Request, key string, c idleLimit) {
	i, err := s.stat(key)
	if err == nil {
		err = s.checkParts(i)
	}
	if errors.Is(err, blob.ErrNotFound) || errors.Is(err, blob.ErrDamaged) { // another attempt would not help
		http.Error(w, "the object does not exist (any more)", http.StatusNotFound)
		return
	}
	if err != nil {
		http.Error(w, "the blob store can't read: examine it with reparto doctor --blobs", http.StatusInternalServerError)
		return
	}
	content := s.content(i)
	defer func() { _ = content.Close() }()
	h := w.Header()
	h.Set("Content-Type", "application/octet-stream")
	h.Set("Content-Disposition", "attachment") // browsers must not run it as a page of the balancer
	h.Set("X-Content-Type-Options", "nosniff")
	h.Set("Cache-Control", "private, no-store")
	h.Set("ETag", fmt.Sprintf(`"%x"`, i.SHA256))
	http.ServeContent(idleWriter{w, c}, r, "", i.Created, content)
}

// Download implements blob.Store.
func (s *Store) Download(_ context.Context, key string, ttl time.Duration) (blob.Request, error) {
	if err := blob.CheckKey(key); err != nil {
		return blob.Request{}, err
	}
	return s.sign(grant{method: http.MethodGet, key: key}, ttl), nil
}

// idleLimit ends a request if no byte moves for maxIdle. It replaces the limits that the server
// has for whole requests.
type idleLimit struct{ *http.ResponseController }

func (p idleLimit) extend() {
	limit := time.Now().Add(maxIdle)
	_, _ = p.SetReadDeadline(limit), p.SetWriteDeadline(limit) // recorders in tests have none
}

type idleReader struct {
	io.Reader
	idleLimit
}

func (p idleReader) Read(b []byte) (int, error) {
	p.extend()
	return p.Reader.Read(b)
}

type idleWriter struct {
	http.ResponseWriter
	idleLimit
}

func (p idleWriter) Write(b []byte) (int, error) {
	p.extend()
	return p.ResponseWriter.Write(b)
}
