// Package textfile decodes text as editors save it: with a byte order mark, or as UTF-16.
package textfile

import (
	"io"

	"golang.org/x/text/encoding/unicode"
	"golang.org/x/text/transform"
)

// ByteOrderMark is what some editors and PowerShell put before a text.
const ByteOrderMark = "\uFEFF"

// Text returns a text without its byte order mark, converted to UTF-8 if the mark is that of UTF-16. Damaged UTF-16
// becomes U+FFFD. It returns any other bytes as they are.
func Text(saved []byte) []byte {
	text, _, _ := transform.Bytes(unicode.BOMOverride(transform.Nop), saved) // these decoders never fail
	return text
}

// NewText is Text for a stream. It returns nothing before three bytes or the end have arrived.
func NewText(r io.Reader) io.Reader {
	return transform.NewReader(r, unicode.BOMOverride(transform.Nop))
}
