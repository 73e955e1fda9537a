// Package visible escapes the characters that JSON allows in a string, but that a terminal obeys
// instead of showing them: DEL, the C1 controls, and those that change the direction of text.
// The value of the JSON stays the same.
package visible

import (
	"bytes"
	"fmt"
	"io"
	"slices"
	"unicode"
	"unicode/utf8"
)

// firstBytes are the bytes with which these characters begin. A search for them is much faster than decoding.
var firstBytes = []byte{0x7F, 0xC2, 0xD8, 0xE2}

func hidden(r rune) bool { return r >= 0x7F && (r <= 0x9F || unicode.Is(unicode.Bidi_Control, r)) }

// JSON returns text with these characters escaped, or text itself if it has none.
func JSON(text []byte) []byte {
	if !slices.ContainsFunc(firstBytes, func(b byte) bool { return bytes.IndexByte(text, b) >= 0 }) {
		return text
	}
	var escaped []byte
	for i := bytes.IndexFunc(text, hidden); i >= 0; i = bytes.IndexFunc(text, hidden) {
		r, size := utf8.DecodeRune(text[i:])
		escaped, text = fmt.Appendf(append(escaped, text[:i]...), `\u%04x`, r), text[i+size:]
	}
	if escaped == nil {
		return text
	}
	return append(escaped, text...)
}

// JSONWriter applies JSON to each write, which must not split a character.
func JSONWriter(to io.Writer) io.Writer { return jsonWriter{to} }

type jsonWriter struct{ to io.Writer }

func (w jsonWriter) Write(text []byte) (int, error) {
	n, err := w.to.Write(JSON(text))
	return min(n, len(text)), err
}
