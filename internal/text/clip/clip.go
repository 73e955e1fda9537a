// Package clip cuts texts to a number of bytes without splitting a UTF-8 character.
//
// A result may share the memory of its argument. If you keep it for long, copy it with strings.Clone.
package clip

import (
	"fmt"
	"strings"
	"unicode/utf8"
)

// Head returns the start of s, of at most limit bytes.
func Head(s string, limit int) string {
	if len(s) <= limit {
		return s
	}
	for end := limit; end >= 0 && end > limit-utf8.UTFMax; end-- {
		if utf8.RuneStart(s[end]) {
			return s[:end]
		}
	}
	return s[:limit] // s is not UTF-8 here
}

// Tail returns the end of s, of at most limit bytes.
func Tail(s string, limit int) string {
	if len(s) <= limit {
		return s
	}
	tail := s[len(s)-limit:]
	for range utf8.UTFMax - 1 {
		if tail != "" && !utf8.RuneStart(tail[0]) {
			tail = tail[1:]
		}
	}
	return tail
}

// Valid is Head for a text that may not be UTF-8. It replaces invalid bytes with U+FFFD, because protobuf refuses them
// in a string.
func Valid(s string, limit int) string {
	return Head(strings.ToValidUTF8(Head(s, limit), "\uFFFD"), limit) // a replacement may make the text longer
}

// Ends returns s if it has at most limit bytes. Otherwise it returns kept bytes from each end, and between them how many
// are left out. That suits a message that quotes a large value: its start says what is wrong, and its end what to do.
func Ends(s string, limit, kept int) string {
	if len(s) <= limit {
		return s
	}
	head, tail := Head(s, kept), Tail(s, kept)
	return strings.ToValidUTF8(fmt.Sprintf("%s…(%d bytes)…%s", head, len(s)-len(head)-len(tail), tail), "")
}
