package archive

import (
	"bufio"
	"bytes"
	"context"
	"encoding/binary"
	"errors"
	"fmt"
	"hash/crc32"
	"io"
	"strconv"
	"strings"

	"reparto/internal/core/task"
	"reparto/internal/store/record"
)

// DamagedError means that an archive differs from what Export wrote.
type DamagedError struct {
	// Offset is the start of the entry that can't be read.
	Offset int64
	Cause  error
}

func (e *DamagedError) Error() string {
	if errors.Is(e.Cause, io.ErrUnexpectedEOF) {
		return fmt.Sprintf("the archive is cut: it ends within the entry at byte %d, before its end mark", e.Offset)
	}
	return fmt.Sprintf("the archive is damaged: the entry at byte %d: %v", e.Offset, e.Cause)
}

func (e *DamagedError) Unwrap() error { return e.Cause }

var errSum = errors.New("its checksum is wrong")

// Import writes the content of an archive into an empty store and calls progress after
// each task. It blocks for r and for the store. After an error the store contains only
// some of the tasks and must be discarded.
//
// If the archive was cut or changed, the error is a *DamagedError.
func Import(ctx context.Context, to Target, r io.Reader, progress func(Counts)) (Counts, error) {
	i := &importer{r: bufio.NewReaderSize(r, 64<<10)}
	if err := i.header(); err != nil {
		return i.counts, err
	}
	b := &batch{to: to}
	for {
		began := i.counts.Bytes
		c, err := i.next()
		if err == io.EOF {
			break
		}
		if err != nil {
			return i.counts, i.damaged(began, err)
		}
		if c.Setting == nil || isCopied(c.Setting.Kind) { // an earlier release exports the kinds that it does not know
			if err := b.add(ctx, c); err != nil {
				return i.counts, err
			}
		}
		if c.Record == nil {
			i.counts.Settings++
			continue
		}
		i.counts.Tasks++
		progress(i.counts)
	}
	return i.counts, b.write(ctx)
}

type importer struct {
	r      *bufio.Reader
	sum    uint32
	body   bytes.Buffer // of the last entry; reused for the next
	counts Counts
	failed error // error of the reader
}

// damaged returns a *DamagedError for an entry, or the reader's error if reading
// failed.
func (i *importer) damaged(began int64, err error) error {
	if i.failed != nil {
		return fmt.Errorf("read the archive: %w", i.failed)
	}
	return &DamagedError{began, err}
}

func (i *importer) header() error {
	line := make([]byte, 0, len(magic)+4)
	for len(line) < cap(line) && !bytes.HasSuffix(line, []byte("\n")) {
		b, err := i.ReadByte()
		if err != nil {
			break
		}
		line = append(line, b)
	}
	if i.failed != nil {
		return fmt.Errorf("read the archive: %w", i.failed)
	}
	number, ours := strings.CutPrefix(string(line), magic)
	number, whole := strings.CutSuffix(number, "\n")
	v, err := strconv.Atoi(number)
	switch {
	case !ours || !whole || err != nil:
		return errors.New("this is no archive of a store: give what \"reparto store export\" wrote; if it was compressed, decompress it")
	case v < 1 || v > version:
		return fmt.Errorf("the archive has version %d, and this program reads up to %d: use a newer one", v, version)
	}
	return nil
}

// ReadByte and Read add the bytes read to the sum.
func (i *importer) ReadByte() (byte, error) {
	var b [1]byte
	_, err := io.ReadFull(i, b[:])
	return b[0], err
}

func (i *importer) Read(p []byte) (int, error) {
	n, err := i.r.Read(p)
	i.sum = crc32.Update(i.sum, castagnoli, p[:n])
	i.counts.Bytes += int64(n)
	if err != nil && err != io.EOF {
		i.failed = err
	}
	return n, err
}

// next reads the entries of the next change. It returns io.EOF at the end of the archive.
func (i *importer) next() (task.Change, error) {
	first, err := i.entry()
	if err != nil || first.Record != nil || first.Setting != nil {
		return first, err
	}
	c, err := i.entry()
	if c.Notes = first.Notes; c.Record == nil && (err == nil || err == io.EOF) {
		err = errors.New("no task follows the notes")
	}
	return c, err
}

// entry reads the next entry. It returns io.EOF at the end of the archive.
func (i *importer) entry() (c task.Change, err error) {
	kind, err := i.ReadByte()
	if err != nil {
		return c, io.ErrUnexpectedEOF
	}
	length, err := binary.ReadUvarint(i)
	if err != nil {
		return c, unexpected(err)
	}
	if err := i.checkSum(); err != nil {
		return c, err
	}
	i.body.Reset()
	if _, err := io.CopyN(&i.body, i, int64(length)); err != nil {
		return c, unexpected(err)
	}
	if err := i.checkSum(); err != nil {
		return c, err
	}
	return i.change(kind)
}

// checkSum compares the sum of the bytes read with the stored sum that follows.
func (i *importer) checkSum() error {
	want := i.sum
	var sum [4]byte
	if _, err := io.ReadFull(i, sum[:]); err != nil {
		return unexpected(err)
	}
	i.sum = want // exclude the stored sum: a CRC over data with its own sum is constant
	if binary.LittleEndian.Uint32(sum[:]) != want {
		return errSum
	}
	return nil
}

// change decodes an entry after its checksum was verified.
func (i *importer) change(kind byte) (c task.Change, err error) {
	switch kind {
	case pausedEntry:
		return task.Change{Setting: &task.Setting{Kind: task.PausedFunction, Name: i.body.String()}}, nil
	case settingEntry:
		setting, err := parseSetting(i.body.Bytes())
		return task.Change{Setting: setting}, err
	case taskEntry:
		r, err := record.ParseTask(i.body.Bytes())
		if err == nil {
			r.EraseAuthorization() // releases up to 0.13.0 exported it
		}
		return task.Change{Record: r, New: true}, err
	case notesEntry:
		c.Notes, err = record.ParseNotes(i.body.Bytes())
		return c, err
	case endEntry:
		if _, err := i.ReadByte(); err == nil {
			return c, errors.New("more follows after the end mark")
		}
		return c, io.EOF
	}
	return c, fmt.Errorf("the kind %q is unknown", kind)
}

func parseSetting(b []byte) (*task.Setting, error) {
	if len(b) < 2 {
		return nil, errors.New("the setting is cut")
	}
	length, n := binary.Uvarint(b[1:])
	rest := b[1+max(n, 0):]
	if n <= 0 || length > uint64(len(rest)) {
		return nil, errors.New("the setting is cut")
	}
	return &task.Setting{Kind: task.SettingKind(b[0]), Name: string(rest[:length]), Body: bytes.Clone(rest[length:])}, nil
}

func unexpected(err error) error {
	if err == io.EOF {
		return io.ErrUnexpectedEOF
	}
	return err
}
