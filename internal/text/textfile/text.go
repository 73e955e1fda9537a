// Package textfile decodes text as editors save it: with a byte order mark, or as UTF-16.
package textfile

import (
	"bufio"
	"bytes"
	"encoding/binary"
	"errors"
	"io"
	"unicode/utf16"
	"unicode/utf8"
)

// ByteOrderMark is what some editors and PowerShell put before a text.
const ByteOrderMark = "\uFEFF"

// ErrUTF16 is the error of a text that has the byte order mark of UTF-16, and is not UTF-16.
var ErrUTF16 = errors.New("begins like UTF-16 but is damaged; save it as UTF-8")

// Text returns a text without its byte order mark, converted to UTF-8 if the mark is that of
// UTF-16. It returns any other bytes as they are. The only error is ErrUTF16.
func Text(saved []byte) ([]byte, error) {
	if len(saved) == 0 || saved[0] < 0xFE {
		return bytes.TrimPrefix(saved, []byte(ByteOrderMark)), nil
	}
	return io.ReadAll(NewText(bytes.NewReader(saved)))
}

// NewText is Text for a stream. It waits for no more input than it needs, so it suits a terminal.
func NewText(r io.Reader) io.Reader { return &text{from: bufio.NewReader(r)} }

type text struct {
	from    *bufio.Reader
	begun   bool
	order   binary.ByteOrder // of UTF-16; nil: the bytes pass unchanged
	decoded bytes.Buffer
	err     error // follows decoded
}

func (t *text) Read(p []byte) (int, error) {
	if !t.begun {
		t.begun = true
		if _, err := t.from.Peek(1); err != nil {
			return 0, err
		}
		switch {
		case t.skip(ByteOrderMark):
		case t.skip("\xFF\xFE"):
			t.order = binary.LittleEndian
		case t.skip("\xFE\xFF"):
			t.order = binary.BigEndian
		}
	}
	if t.order == nil {
		return t.from.Read(p)
	}
	for t.err == nil && (t.decoded.Len() == 0 || t.decoded.Len() < len(p) && t.from.Buffered() >= 4) {
		var r rune
		if r, t.err = t.next(); t.err == nil {
			t.decoded.WriteRune(r)
		}
	}
	if t.decoded.Len() == 0 {
		return 0, t.err
	}
	return t.decoded.Read(p)
}

// skip reads mark if the input begins with it.
func (t *text) skip(mark string) bool {
	for n := 1; n <= len(mark); n++ {
		if begin, _ := t.from.Peek(n); string(begin) != mark[:n] {
			return false
		}
	}
	_, _ = t.from.Discard(len(mark)) // these bytes are buffered
	return true
}

// next decodes one character of UTF-16.
func (t *text) next() (rune, error) {
	first, err := t.unit()
	if err != nil || !utf16.IsSurrogate(first) {
		return first, err
	}
	second, err := t.unit()
	if err != nil && !errors.Is(err, io.EOF) {
		return 0, err
	}
	if r := utf16.DecodeRune(first, second); r != utf8.RuneError {
		return r, nil
	}
	return 0, ErrUTF16
}

func (t *text) unit() (rune, error) {
	pair, err := t.from.Peek(2)
	switch {
	case err == io.EOF && len(pair) > 0:
		return 0, ErrUTF16
	case err != nil:
		return 0, err
	}
	unit := t.order.Uint16(pair)
	_, err = t.from.Discard(2)
	return rune(unit), err
}
