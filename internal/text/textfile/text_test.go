package textfile

import (
	"bytes"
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
			whole := Text(saved)
			slowly, err := io.ReadAll(NewText(iotest.OneByteReader(bytes.NewReader(saved))))
			if err != nil || string(whole) != want || string(slowly) != want {
				t.Fatalf("% .8x: %.20q; %.20q, %v; want %.20q", saved, whole, slowly, err, want)
			}
		}
	}
}

func TestText_NotText_IsUnchangedOrReplaced(t *testing.T) {
	forms.Check(t, func(s string) (string, error) { return string(Text([]byte(s))), nil }, map[string]string{
		"\xFF": "\xFF", "\xFF\xD8\x80": "\xFF\xD8\x80", "\xEF\xBB": "\xEF\xBB", ByteOrderMark + "\x80": "\x80",
		"\xFF\xFEa": "\uFFFD", "\xFF\xFE\x00\xD8a\x00": "\uFFFDa",
	})
}

func TestNewText_ShortFirstLine_ArrivesBeforeAnyMoreInput(t *testing.T) {
	for _, line := range []string{"\n", "1\n", "é"} {
		open := io.MultiReader(bytes.NewReader([]byte(line)), readerFunc(func([]byte) (int, error) {
			t.Errorf("%q waits for more", line)
			return 0, io.EOF
		}))
		got := make([]byte, 10)
		if n, err := NewText(open).Read(got); err != nil || string(got[:n]) != line {
			t.Errorf("%q became %q, %v", line, got[:n], err)
		}
	}
}

type readerFunc func([]byte) (int, error)

func (f readerFunc) Read(p []byte) (int, error) { return f(p) }
