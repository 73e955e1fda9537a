package textfile

import (
	"bytes"
	"errors"
	"io"
	"math/rand/v2"
	"testing"
	"testing/iotest"
	"unicode/utf16"

	"reparto/internal/test/testkit/forms"
)

func inUTF16(s string, big bool) (saved []byte) {
	for _, u := range utf16.Encode([]rune(ByteOrderMark + s)) {
		if big {
			u = u<<8 | u>>8
		}
		saved = append(saved, byte(u), byte(u>>8))
	}
	return saved
}

func TestText_SavedInAnyEncoding_IsTheCleanText(t *testing.T) {
	random, letters := rand.New(rand.NewPCG(1, 2)), []rune("a\n\r\x00é€\uFFFD😀")
	for range 50 {
		var clean []rune
		for range random.IntN(3000) {
			clean = append(clean, letters[random.IntN(len(letters))])
		}
		want := string(clean)
		for _, saved := range [][]byte{[]byte(want), []byte(ByteOrderMark + want), inUTF16(want, false), inUTF16(want, true)} {
			whole, err := Text(saved)
			slowly, slowErr := io.ReadAll(NewText(iotest.OneByteReader(bytes.NewReader(saved))))
			if err != nil || slowErr != nil || string(whole) != want || string(slowly) != want {
				t.Fatalf("% .8x: %.20q, %v; %.20q, %v; want %.20q", saved, whole, err, slowly, slowErr, want)
			}
		}
	}
}

func TestText_NotText_IsUnchangedOrRefused(t *testing.T) {
	forms.Check(t, func(s string) (string, error) { b, err := Text([]byte(s)); return string(b), err }, map[string]string{
		"\xFF": "\xFF", "\xFF\xD8\x80": "\xFF\xD8\x80", "\xEF\xBB": "\xEF\xBB", ByteOrderMark + "\x80": "\x80",
		"\xFF\xFEa": "!damaged", "\xFF\xFE\x00\xD8": "!damaged", "\xFF\xFE\x00\xD8a\x00": "!damaged",
	})
}

func TestNewText_ShortLine_IsReturnedWithoutMoreInput(t *testing.T) {
	for _, saved := range [][]byte{[]byte("\n"), inUTF16("\n", false)} {
		asked := errors.New("it asked for more input")
		got := make([]byte, 100)
		more := &countingReader{Reader: iotest.ErrReader(asked)}
		if n, err := NewText(io.MultiReader(bytes.NewReader(saved), more)).Read(got); string(got[:n]) != "\n" || err != nil || more.reads > 0 {
			t.Errorf("% x: %q, %v, %d more reads", saved, got[:n], err, more.reads)
		}
	}
}

type countingReader struct {
	io.Reader
	reads int
}

func (c *countingReader) Read(p []byte) (int, error) { c.reads++; return c.Reader.Read(p) }
