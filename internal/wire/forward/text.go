package forward

import (
	"bytes"
	"encoding/json"
	"errors"
	"net/http"
	"strings"
	"unicode"
)

// toText replaces each byte of the values with the character of that number, as ISO 8859-1 does. A value need not be
// UTF-8, but JSON must be.
func toText(h http.Header) http.Header {
	for _, values := range h {
		for i, value := range values {
			if isPrintableASCII(value) {
				continue
			}
			characters := make([]rune, len(value))
			for j := range len(value) {
				characters[j] = rune(value[j])
			}
			values[i] = string(characters)
		}
	}
	return h
}

func isPrintableASCII(s string) bool {
	return !strings.ContainsFunc(s, func(c rune) bool { return c < ' ' || c > '~' })
}

var errValue = errors.New("the value of a header has a control character, or one above U+00FF")

// fromText reverses toText.
func fromText(h http.Header) (http.Header, error) {
	for _, values := range h {
		for i, value := range values {
			if isPrintableASCII(value) {
				continue
			}
			octets := make([]byte, 0, len(value))
			for _, c := range value {
				isControl := c < ' ' && c != '\t' || c == unicode.MaxASCII
				if isControl || c > unicode.MaxLatin1 {
					return nil, errValue
				}
				octets = append(octets, byte(c))
			}
			values[i] = string(octets)
		}
	}
	return h, nil
}

// marshal is json.Marshal without the escapes for HTML, which would only use up the limits.
func marshal(v any) []byte {
	var text bytes.Buffer
	encoder := json.NewEncoder(&text)
	encoder.SetEscapeHTML(false)
	_ = encoder.Encode(v) // never fails with numbers and strings
	return bytes.TrimSpace(text.Bytes())
}
