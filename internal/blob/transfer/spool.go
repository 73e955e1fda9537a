package transfer

import (
	"bytes"
	"errors"
	"io"
	"os"
)

// Spool collects a content of unknown size: in memory while it is small, then in a temporary
// file. Close it after use.
type Spool struct {
	// InMemory is the most that is kept in memory, in bytes.
	InMemory int
	b        []byte
	file     *os.File // nil while the content is in memory
	unlinked bool     // the file has no name any more
	size     int64
}

// Write implements io.Writer. It blocks for the disk once the content is in a file.
func (s *Spool) Write(p []byte) (n int, err error) {
	if s.file == nil && len(s.b)+len(p) <= s.InMemory {
		s.b = append(s.b, p...)
		s.size = int64(len(s.b))
		return len(p), nil
	}
	if s.file == nil {
		if s.file, err = os.CreateTemp("", "reparto-payload-*"); err != nil {
			return 0, err
		}
		// The system then frees the file even if the process is killed. Windows refuses this.
		s.unlinked = os.Remove(s.file.Name()) == nil
		if _, err := s.file.Write(s.b); err != nil {
			return 0, err
		}
		s.b = nil
	}
	n, err = s.file.Write(p)
	s.size += int64(n)
	return n, err
}

// Size implements Content.
func (s *Spool) Size() int64 { return s.size }

// ReadAt implements Content. Don't call it beside Write.
func (s *Spool) ReadAt(p []byte, offset int64) (int, error) {
	if s.file == nil {
		return bytes.NewReader(s.b).ReadAt(p, offset)
	}
	return s.file.ReadAt(p, offset)
}

// Bytes returns the content, and false if it is in a file.
func (s *Spool) Bytes() ([]byte, bool) { return s.b, s.file == nil }

// Close deletes the file. An upload that has failed may still read the content for a moment.
func (s *Spool) Close() error {
	if s.file == nil {
		return nil
	}
	if s.unlinked {
		return s.file.Close()
	}
	return errors.Join(s.file.Close(), os.Remove(s.file.Name()))
}

// file is a Content that begins where its reader stands.
type file struct {
	*io.SectionReader
}

// ContentOf returns the rest of r as a Content. A file is read in place; anything else is
// copied into a Spool with that much memory, which blocks until r ends. Call end after use.
func ContentOf(r io.Reader, inMemory int) (c Content, end func(), err error) {
	if seekable, ok := r.(interface {
		io.ReaderAt
		io.Seeker
	}); ok {
		from, err1 := seekable.Seek(0, io.SeekCurrent)
		to, err2 := seekable.Seek(0, io.SeekEnd)
		_, err3 := seekable.Seek(from, io.SeekStart)
		if errors.Join(err1, err2, err3) == nil { // else it is a pipe or a terminal
			return file{io.NewSectionReader(seekable, from, to-from)}, func() {}, nil
		}
	}
	s := &Spool{InMemory: inMemory}
	end = func() { _ = s.Close() } // a file that can't be deleted is left to the system
	if _, err := io.Copy(s, r); err != nil {
		end()
		return nil, nil, err
	}
	return s, end, nil
}
