package textport

import (
	"crypto/rand"
	"encoding/hex"
	"strconv"
	"strings"
	"unicode"
	"unicode/utf8"
)

const (
	maxID = 128 // the maximum length of task and worker ids in the API
	// maxTextIDMetadata is the maximum length of a text client's task id that is sent
	// as metadata, well below the API's limit of 16 KiB. For a longer id, a text worker
	// sees the balancer's id instead.
	maxTextIDMetadata = 4 << 10
	// classicIDLen is the length of the ids that old clients create: task_ and eight
	// hexadecimal digits.
	classicIDLen = len("task_01234567")
	// loggedLine is the maximum number of bytes of a peer's text in a log line.
	loggedLine = 200
)

// runName returns eight random hexadecimal digits. They distinguish the ids of this run
// of the adapter from those of all others.
func runName() string {
	var b [4]byte
	_, _ = rand.Read(b[:]) // never fails
	return hex.EncodeToString(b[:])
}

// taskID returns the balancer's id for a text client's task, which is unique across
// adapters and their runs: `text.<run>.<connection>.<number>.<client's id>`.
func taskID(run string, conn, number uint64, own []byte) string {
	b := make([]byte, 0, 64)
	b = append(b, "text."...)
	b = append(b, run...)
	b = append(b, '.')
	b = strconv.AppendUint(b, conn, 10)
	b = append(b, '.')
	b = strconv.AppendUint(b, number, 10)
	b = append(b, '.')
	b = appendClean(b, own, "._:-", maxID-len(b))
	return string(b)
}

// clientOf returns the connection number in an id that taskID made for this run.
func clientOf(run, id string) (conn uint64, ok bool) {
	rest, ok := strings.CutPrefix(id, "text."+run+".")
	if !ok {
		return 0, false
	}
	number, _, _ := strings.Cut(rest, ".")
	conn, err := strconv.ParseUint(number, 10, 64)
	return conn, err == nil
}

// ownID returns the client's part of an id from taskID. It differs from the client's id
// if taskID had to shorten that or replace characters.
func ownID(id string) (own string, ok bool) {
	own, ok = strings.CutPrefix(id, "text.")
	for range 3 {
		if ok {
			_, own, ok = strings.Cut(own, ".")
		}
	}
	return own, ok
}

// workerID returns the balancer's id for a text worker, which is unique across adapters
// and their runs: `<worker's id>@<remote>.<run>.<connection>`.
func workerID(run string, conn uint64, own, remote string) string {
	tail := make([]byte, 0, 96)
	tail = append(tail, '@')
	tail = appendClean(tail, []byte(strings.NewReplacer("[", "", "]", "").Replace(remote)), "._:-", 64)
	tail = append(tail, '.')
	tail = append(tail, run...)
	tail = append(tail, '.')
	tail = strconv.AppendUint(tail, conn, 10)
	b := appendClean(make([]byte, 0, maxID), []byte(own), "._:-", maxID-len(tail))
	return string(append(b, tail...))
}

// appendClean appends at most limit bytes of s. It replaces each byte that is not a
// letter, a digit or in punctuation by '_'.
func appendClean(b, s []byte, punctuation string, limit int) []byte {
	for _, c := range s[:min(len(s), limit)] {
		switch {
		case 'a' <= c && c <= 'z', 'A' <= c && c <= 'Z', '0' <= c && c <= '9', strings.IndexByte(punctuation, c) >= 0:
		default:
			c = '_'
		}
		b = append(b, c)
	}
	return b
}

// loggable returns a peer's text for a log: at most loggedLine bytes, with escapes for
// characters that can't be printed, so that a peer can't control the reader's terminal.
func loggable[T []byte | string](text T) string {
	var b strings.Builder
	for rest := text; len(rest) > 0; {
		r, size := utf8.DecodeRuneInString(string(rest[:min(len(rest), utf8.UTFMax)]))
		piece := string(rest[:size])
		switch {
		case r == utf8.RuneError && size == 1:
			piece = `\x` + hex.EncodeToString([]byte{rest[0]})
		case !unicode.IsPrint(r):
			piece = strings.Trim(strconv.QuoteRuneToASCII(r), "'")
		}
		if b.Len()+len(piece) > loggedLine {
			b.WriteString("…")
			break
		}
		b.WriteString(piece)
		rest = rest[size:]
	}
	return b.String()
}
