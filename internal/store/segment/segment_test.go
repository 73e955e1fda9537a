package segment

import (
	"bytes"
	"errors"
	"testing"

	"reparto/internal/store/record"
)

func TestEncoding_IsAsDocumented(t *testing.T) {
	if e := Append(nil, []byte("k"), []byte("value")); string(e[4:]) != "\x00\x00\x00\x01\x00\x00\x00\x05kvalue" {
		t.Errorf("the entry is %q", e)
	}
	want := []byte{0, 0, 0, 0, 0, 0, 0, 0, 1, 0, 0, 0, 2, 0, 0, 0, 3}
	if ref, ok := ParseRef(want); !ok || ref != (Ref{1, 2, 3}) || !bytes.Equal(ref.Append(nil), want) {
		t.Errorf("the reference is %v, %v", ref, ok)
	}
	for _, other := range [][]byte{nil, make([]byte, refSize+1), bytes.Repeat([]byte{1}, refSize)} {
		if _, ok := ParseRef(other); ok {
			t.Errorf("%x is taken for a reference", other)
		}
	}
}

func TestRead_AnyCutOrChangedBit_IsDamage(t *testing.T) {
	first := Append(nil, []byte("a"), []byte("first"))
	file := Append(first, []byte("b"), []byte("second"))
	ref := Ref{Offset: int64(len(first)), Size: int64(len(file) - len(first))}
	if v, err := ref.Read(bytes.NewReader(file), []byte("b")); err != nil || string(v) != "second" {
		t.Fatalf("got %q, %v", v, err)
	}
	wantDamage := func(file []byte, key string) {
		t.Helper()
		if v, err := ref.Read(bytes.NewReader(file), []byte(key)); !errors.Is(err, record.ErrDamaged) {
			t.Errorf("%x: got %q, %v", file, v, err)
		}
	}
	wantDamage(file, "a")
	for i := len(first); i < len(file); i++ {
		wantDamage(file[:i], "b")
		for bit := range 8 {
			changed := bytes.Clone(file)
			changed[i] ^= 1 << bit
			wantDamage(changed, "b")
		}
	}
}
