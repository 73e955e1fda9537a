// Package file keeps large payloads in a directory, which one balancer uses, or several on a
// shared file system. Clients and workers move the bytes through the balancer's HTTP port:
// Store is the handler.
//
// An object is a directory named by its key. It contains its parts, and a description that is
// written last:
//
//	objects/2026-12-24/thumbnail-7/RANDOM/+1f0c….0000
//	objects/2026-12-24/thumbnail-7/RANDOM/+about
package file

import (
	"context"
	"crypto/rand"
	"encoding/hex"
	"encoding/json"
	"errors"
	"fmt"
	"io"
	"io/fs"
	"net/url"
	"os"
	"path"
	"path/filepath"
	"runtime"
	"strings"
	"syscall"
	"time"

	"reparto/internal/blob"
)

var _ blob.Store = (*Store)(nil)

// Names in the store. The directory objects and keyFile, the signing secret, are at the top.
// The file about is next to an object's parts; its plus sign can't occur in a key.
const (
	objects = "objects"
	about   = "+about"
	keyFile = "key"
)

// maxIdle is how long a client may neither send nor receive a byte.
const maxIdle = time.Minute

// Store is a blob.Store in a directory. It also is the http.Handler of the requests that it
// signs. Several stores may use the same directory: each accepts the requests of the others.
type Store struct {
	dir    string
	root   *os.Root // confines all paths
	url    *url.URL
	secret []byte // signs requests

	refused func(size int64) // see OnRefusal
}

// Open returns the store in a directory, which it creates if it is missing. address is the URL
// at which clients and workers reach the store's handler.
func Open(dir, address string) (*Store, error) {
	u, err := url.Parse(address)
	if err != nil || u.Scheme != "http" && u.Scheme != "https" || u.Host == "" || u.RawQuery != "" {
		return nil, fmt.Errorf("blob store file:%s: invalid address of its handler: %q: want one like https://balancer.example.com:8080/blobs", dir, address)
	}
	s := &Store{dir: dir, url: u, refused: func(int64) {}}
	if err := os.MkdirAll(dir, 0o700); err != nil {
		return nil, s.explain(err)
	}
	if s.root, err = os.OpenRoot(dir); err != nil {
		return nil, s.explain(err)
	}
	if err = s.root.MkdirAll(objects, 0o700); err == nil {
		s.secret, err = s.loadSecret()
	}
	if err != nil {
		return nil, errors.Join(s.explain(err), s.root.Close())
	}
	return s, nil
}

// Close implements blob.Store. Call it after the server of the handler has ended.
func (s *Store) Close() error { return s.root.Close() }

// loadSecret reads the key for signatures. The first store in the directory creates it.
func (s *Store) loadSecret() ([]byte, error) {
	for {
		text, err := s.root.ReadFile(keyFile)
		if err == nil {
			secret, err := hex.DecodeString(string(text))
			if err != nil || len(secret) != 32 {
				return nil, fmt.Errorf("the file %q is damaged: delete it; requests that were signed with it become invalid", keyFile)
			}
			return secret, nil
		}
		if !errors.Is(err, fs.ErrNotExist) {
			return nil, err
		}
		secret := make([]byte, 32)
		rand.Read(secret)
		temporary, err := s.write(".", strings.NewReader(hex.EncodeToString(secret)))
		if err != nil {
			return nil, err
		}
		err = s.root.Link(temporary, keyFile) // fails if another store was faster
		_ = s.root.Remove(temporary)
		if err != nil && !errors.Is(err, fs.ErrExist) {
			return nil, err
		}
		if err := s.sync("."); err != nil {
			return nil, err
		}
	}
}

// Secret returns the secret that all stores in a directory share. One of them must have been
// opened before.
func Secret(dir string) (string, error) {
	text, err := os.ReadFile(filepath.Join(dir, keyFile))
	return string(text), err
}

// write writes a temporary file to the disk and returns its name. It leaves none on an error.
func (s *Store) write(dir string, content io.Reader) (name string, err error) {
	name = path.Join(dir, "+"+rand.Text()+".tmp")
	f, err := s.root.OpenFile(name, os.O_CREATE|os.O_EXCL|os.O_WRONLY, 0o600)
	if err != nil {
		return "", err
	}
	_, err = io.Copy(f, content)
	if err == nil {
		err = f.Sync()
	}
	if err = errors.Join(err, f.Close()); err != nil {
		_ = s.root.Remove(name)
	}
	return name, err
}

// sync makes changes of a directory survive a crash of the machine, and those of all
// directories above it.
func (s *Store) sync(dir string) error {
	if runtime.GOOS == "windows" { // Windows can't sync a directory
		return nil
	}
	for {
		f, err := s.root.Open(dir)
		if err != nil {
			return err
		}
		if err := errors.Join(f.Sync(), f.Close()); err != nil {
			return err
		}
		if dir == "." {
			return nil
		}
		dir = path.Dir(dir)
	}
}

// explain adds the name of the store and a remedy to an error of the file system.
func (s *Store) explain(err error) error {
	do := "check the disk and the rights on the directory"
	switch {
	case err == nil:
		return nil
	case full(err), errors.Is(err, errNoRoom):
		do = "the disk is full: free space, or move the directory to a larger disk"
	case errors.Is(err, fs.ErrPermission):
		do = "give the balancer's user the right to write there"
	}
	return fmt.Errorf("blob store file:%s: %w: %s", s.dir, err, do)
}

// full reports whether an error means that a disk or a quota is full.
func full(err error) bool {
	var code syscall.Errno
	return errors.As(err, &code) && isFull(code)
}

// record is the content of the file +about.
type record struct {
	Size   int64  `json:"size"`
	SHA256 string `json:"sha256"`
}

// Stat implements blob.Store.
func (s *Store) Stat(_ context.Context, key string) (blob.Info, error) {
	if err := blob.CheckKey(key); err != nil {
		return blob.Info{}, err
	}
	return s.stat(key)
}

func (s *Store) stat(key string) (blob.Info, error) {
	f, err := s.root.Open(path.Join(objects, key, about))
	if errors.Is(err, fs.ErrNotExist) || errors.Is(err, syscall.ENOTDIR) {
		return blob.Info{}, blob.ErrNotFound
	}
	if err != nil {
		return blob.Info{}, s.explain(err)
	}
	defer f.Close()
	i, err := f.Stat()
	if err != nil {
		return blob.Info{}, s.explain(err)
	}
	var r record
	err = json.NewDecoder(f).Decode(&r)
	digest, err2 := hex.DecodeString(r.SHA256)
	if err != nil || err2 != nil || len(digest) != 32 {
		return blob.Info{}, fmt.Errorf("%w: its description is unreadable", blob.ErrDamaged)
	}
	return blob.Info{Key: key, Size: r.Size, SHA256: [32]byte(digest), Created: i.ModTime()}, nil
}

// Delete implements blob.Store.
func (s *Store) Delete(_ context.Context, keys ...string) error {
	for _, key := range keys {
		if err := blob.CheckKey(key); err != nil {
			return err
		}
		if err := s.remove(key); err != nil {
			return err
		}
	}
	return nil
}

// remove deletes the files of an object, its description first, and then the directories that
// have become empty.
func (s *Store) remove(key string) error {
	dir := path.Join(objects, key)
	files, err := s.files(dir)
	if err != nil {
		return err
	}
	if err := s.root.Remove(path.Join(dir, about)); err != nil && !errors.Is(err, fs.ErrNotExist) && !errors.Is(err, syscall.ENOTDIR) {
		return s.explain(err)
	}
	for _, f := range files {
		if err := s.root.Remove(path.Join(dir, f.Name())); err != nil && !errors.Is(err, fs.ErrNotExist) {
			return s.explain(err)
		}
	}
	for ; dir != objects; dir = path.Dir(dir) {
		if s.root.Remove(dir) != nil { // not empty
			break
		}
	}
	return nil
}
