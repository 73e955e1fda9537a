package task

import (
	"crypto/sha256"
	"encoding/binary"
	"encoding/hex"
	"fmt"
	"strconv"
	"strings"
)

// MaxMessageValues is how many values SplitMessage finds in a message. Later ones count as its text.
const MaxMessageValues = 64

// SplitMessage returns the values in the message of a failure, and the texts around them, of which there is one more.
// A value is a word with a digit, such as 402, order-17, a UUID, an IP address or a time.
func SplitMessage(message string) (texts, values []string) {
	textStart := 0
	for start := 0; start < len(message) && len(values) < MaxMessageValues; {
		end := start + wordLen(message[start:])
		if word := message[start:end]; strings.ContainsAny(word, "0123456789") {
			texts, values = append(texts, message[textStart:start]), append(values, word)
			textStart = end
		}
		start = max(end, start+1)
	}
	return append(texts, message[textStart:]), values
}

// wordLen returns the length of the word with which s begins, or 0. Hyphens and underscores continue a word, and so do
// points and colons between digits.
func wordLen(s string) (n int) {
	for n < len(s) && isAlphanumeric(s[n]) {
		n++
		if n+1 >= len(s) {
			continue
		}
		joinsWords := (s[n] == '-' || s[n] == '_') && isAlphanumeric(s[n+1])
		joinsDigits := (s[n] == '.' || s[n] == ':') && isDigit(s[n-1]) && isDigit(s[n+1])
		if joinsWords || joinsDigits {
			n++
		}
	}
	return n
}

func isDigit(c byte) bool { return '0' <= c && c <= '9' }

func isAlphanumeric(c byte) bool { return isDigit(c) || 'a' <= c && c <= 'z' || 'A' <= c && c <= 'Z' }

// ValueSet is a set of the places of values in a message. Bit 0 stands for the first value.
type ValueSet uint64

// Has reports whether the set has a place.
func (s ValueSet) Has(place int) bool { return s&(1<<place) != 0 }

// MessageGroup stands for the messages that are equal, except for their values in some places. Its text form is short
// however long the messages are, so it fits into a URL.
type MessageGroup struct {
	ignored ValueSet
	digest  [16]byte
}

// GroupOfMessage returns the group of the messages that differ from this one at most in the ignored values.
func GroupOfMessage(message string, ignored ValueSet) MessageGroup {
	var kept []byte
	for _, part := range (MessageGroup{ignored: ignored}).keptParts(message) {
		kept = append(binary.AppendUvarint(kept, uint64(len(part))), part...)
	}
	sum := sha256.Sum256(kept)
	return MessageGroup{ignored, [16]byte(sum[:16])}
}

// keptParts returns the parts of a message around its ignored values.
func (g MessageGroup) keptParts(message string) (parts []string) {
	texts, values := SplitMessage(message)
	start, end := 0, 0
	for place, value := range values {
		end += len(texts[place])
		if g.ignored.Has(place) {
			parts = append(parts, message[start:end])
			start = end + len(value)
		}
		end += len(value)
	}
	return append(parts, message[start:])
}

// Has reports whether a message is in the group.
func (g MessageGroup) Has(message string) bool { return GroupOfMessage(message, g.ignored) == g }

// Pattern returns a message of the group with an asterisk for each ignored value.
func (g MessageGroup) Pattern(message string) string { return strings.Join(g.keptParts(message), "*") }

// String returns the text that ParseMessageGroup reads.
func (g MessageGroup) String() string { return fmt.Sprintf("%x-%x", g.digest, uint64(g.ignored)) }

// ParseMessageGroup is the inverse of MessageGroup.String.
func ParseMessageGroup(text string) (g MessageGroup, ok bool) {
	first, second, _ := strings.Cut(text, "-")
	digest, badDigest := hex.DecodeString(first)
	ignored, badSet := strconv.ParseUint(second, 16, 64)
	if badDigest != nil || badSet != nil || len(digest) != len(g.digest) {
		return g, false
	}
	return MessageGroup{ValueSet(ignored), [16]byte(digest)}, true
}
