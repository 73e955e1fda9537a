package segment

import (
	"bytes"
	"errors"
	"fmt"
	"slices"
	"testing"
	"unsafe"

	"reparto/internal/store/record"
)

// disk is a File that accepts only aligned writes.
type disk struct {
	data, synced []byte
	written      int
	extended     int // writes that changed the length
}

func (d *disk) WriteAt(p []byte, offset int64) (int, error) {
	if len(p)%block != 0 || offset%block != 0 || uintptr(unsafe.Pointer(unsafe.SliceData(p)))%block != 0 {
		return 0, errors.New("not aligned")
	}
	if more := int(offset) + len(p) - len(d.data); more > 0 {
		d.data = append(d.data, make([]byte, more)...)
		d.extended++
	}
	d.written += len(p)
	return copy(d.data[offset:], p), nil
}

func (d *disk) SyncData() error { d.synced = d.data; return nil }

const epoch = 0x0102030405060708

// logOf returns a segment with one write for each body, and the end of each write. The batches
// are "1", "2" and so on.
func logOf(t testing.TB, bodies ...[]byte) (data []byte, ends []int) {
	var w Writer
	var d disk
	for i, body := range bodies {
		w.Add([]byte("p/id"), body)
		w.Add(Mark{epoch, uint64(i + 1)}.Key(), fmt.Append(nil, i+1))
		if err := w.Sync(&d); err != nil {
			t.Fatal(err)
		}
		ends = append(ends, int(w.Size()))
	}
	return d.synced, ends
}

// replay returns the batches in a segment, followed by "torn" or "damaged" if that applies.
func replay(data []byte, synced uint64) string {
	r := Replay{Last: Mark{Epoch: epoch}}
	if err := r.Read(1, 0, data); errors.Is(err, record.ErrDamaged) {
		return "damaged"
	}
	r.End(synced)
	if int(r.Last.Number) != len(r.Batches) {
		return fmt.Sprintf("%d batches up to number %d", len(r.Batches), r.Last.Number)
	}
	if r.Torn {
		r.Batches = append(r.Batches, []byte("torn"))
	}
	return string(bytes.Join(r.Batches, []byte(" ")))
}

func TestWriter_AnySizes_WritesEntriesAndThenZeros(t *testing.T) {
	var w Writer
	for range 2 {
		var d disk
		var want []byte
		for _, size := range []int{0, block - 2*headerSize - 2, 1, 3 * block, 2 * keptBuffer, 1, 100} {
			w.Add([]byte("discarded"), bytes.Repeat([]byte{9}, size))
			w.Discard()
			value := bytes.Repeat([]byte{7}, size)
			offset, n := w.Add([]byte("k"), value)
			if err := w.Sync(&d); err != nil || int(offset) != len(want) {
				t.Fatalf("size %d: offset %d, want %d; %v", size, offset, len(want), err)
			}
			want = Append(want, []byte("k"), value)
			if !bytes.HasPrefix(d.synced, want) || int(offset+n) != len(want) || len(bytes.Trim(d.synced[len(want):], "\x00")) > 0 {
				t.Fatalf("size %d: the file differs from its entries", size)
			}
		}
		if cap(w.buffer) > keptBuffer {
			t.Errorf("%d bytes of memory are kept", cap(w.buffer))
		}
		w.Reset()
	}
}

func TestWriter_ExtendsAheadOnlyForSmallWrites(t *testing.T) {
	write := func(size int) (d disk, total int) {
		var w Writer
		for range 100 {
			w.Add(nil, make([]byte, size))
			if err := w.Sync(&d); err != nil {
				t.Fatal(err)
			}
		}
		return d, int(w.Size())
	}
	if d, _ := write(block); d.extended > 10 {
		t.Errorf("%d of 100 small writes have extended the file", d.extended)
	}
	if d, total := write(smallSync); d.written > total+100*2*block {
		t.Errorf("%d bytes were written for %d", d.written, total)
	}
}

func TestCommit_IsEncodedAsDocumented(t *testing.T) {
	e := Entry(Append(nil, Mark{epoch, 9}.Key(), nil))
	if string(e.Key()) != "c/\x01\x02\x03\x04\x05\x06\x07\x08\x00\x00\x00\x00\x00\x00\x00\x09" || len(e) != CommitOverhead || !e.IsCommit() {
		t.Errorf("the entry is %q", e)
	}
}

func TestReplay_CutAnywhere_KeepsTheWholeWrites(t *testing.T) {
	data, ends := logOf(t, []byte("a"), []byte("bb"), []byte("ccc"))
	for cut := range ends[2] + 20 {
		whole, _ := slices.BinarySearch(ends, cut+1)
		want := []string{"", "1", "1 2", "1 2 3"}[whole]
		if whole < 3 && cut > append([]int{0}, ends...)[whole] {
			want = []string{"torn", "1 torn", "1 2 torn"}[whole]
		}
		if got := replay(data[:cut], 0); got != want {
			t.Errorf("cut at %d: got %q, want %q", cut, got, want)
		}
	}
}

func TestReplay_AnySectorsOfTheLastWriteLost_LeavesItOut(t *testing.T) {
	const sector = 512
	data, ends := logOf(t, []byte("a"), bytes.Repeat([]byte("b"), 7*sector))
	sectors := ends[1]/sector + 1
	for lost := 1; lost < 1<<sectors-1; lost++ {
		torn := bytes.Clone(data)
		for i := range sectors {
			if lost>>i&1 == 1 {
				clear(torn[max(i*sector, ends[0]) : (i+1)*sector])
			}
		}
		if got := replay(torn, 1); got != "1 torn" {
			t.Errorf("without the sectors %b: %q", lost, got)
		}
	}
}

func TestReplay_AnyChangedBit_AffectsTheLeastPossible(t *testing.T) {
	data, ends := logOf(t, []byte("a"), []byte("b"))
	const commit = CommitOverhead + 1
	for i := range ends[1] {
		unsynced, synced := "1 torn", "1 torn"
		switch {
		case i < ends[0]-commit:
			unsynced, synced = "1 2", "1 2"
		case i < ends[0]:
			unsynced, synced = "damaged", "damaged"
		case i < ends[1]-commit:
			synced = "1 2"
		}
		for bit := range 8 {
			changed := bytes.Clone(data)
			changed[i] ^= 1 << bit
			if a, b := replay(changed, 1), replay(changed, 2); a != unsynced || b != synced {
				t.Errorf("byte %d: got %q and %q, want %q and %q", i, a, b, unsynced, synced)
			}
		}
	}
}

func TestReplay_PayloadLooksLikeACommit_IsIgnored(t *testing.T) {
	own, _ := logOf(t, []byte("a"))
	guessed := Append(nil, Mark{epoch + 1, 2}.Key(), []byte("forged"))
	if data, _ := logOf(t, []byte("a"), append(guessed, own...)); replay(data, 0) != "1 2" {
		t.Errorf("got %q", replay(data, 0))
	}
}

func FuzzReplay(f *testing.F) {
	data, ends := logOf(f, []byte("a"), []byte("b"))
	f.Add(data[:ends[1]])
	f.Fuzz(func(t *testing.T, data []byte) {
		r := Replay{Last: Mark{Epoch: epoch}}
		if r.Read(1, 0, data) != nil {
			return
		}
		if w, ok := r.End(0); ok && !bytes.HasPrefix(data[w.Offset:], w.Data) {
			t.Errorf("writing %x at %d again would change the segment", w.Data, w.Offset)
		}
	})
}
