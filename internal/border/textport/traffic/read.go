// Package traffic records the tasks of text clients in a file, and reads them again. The file has
// one JSON object per line.
//
//	r, err := traffic.Open(traffic.Options{Path: "traffic.jsonl", Sample: 1, MaxBytes: 1 << 20, Log: log})
//	defer r.Close()
//	if r.Samples() {
//		r.Record(traffic.Entry{Time: began, Payload: "1,2", Result: "3"})
//	}
package traffic

import (
	"bufio"
	"bytes"
	"encoding/json"
	"errors"
	"fmt"
	"io"
	"iter"
	"time"
	"unicode/utf8"

	"reparto/internal/text/textfile"
)

// maxLine is the length of the longest line, in bytes. A larger task is not recorded.
const maxLine = 16 << 20

// Entry is a task that a worker has answered. Later versions only add fields.
type Entry struct {
	// Time is when the task arrived, and Seconds how long it took from then to its result.
	Time     time.Time `json:"time"`
	Seconds  float64   `json:"seconds"`
	Function string    `json:"function"`
	Payload  string    `json:"payload"`
	// Result is the data of the RESULT line, so that of a failure begins with "ERROR: ".
	Result string `json:"result"`
	// Line is the number of the line, from 1. Only Read sets it.
	Line int `json:"-"`
}

// ErrTorn marks a last line that is not complete, as a crash or a running recorder leaves it.
var ErrTorn = errors.New("is not complete")

// Read yields the entries of a recording. It ends at the first error, which names the line.
func Read(from io.Reader) iter.Seq2[Entry, error] {
	return func(yield func(Entry, error) bool) {
		lines, terminated := bufio.NewScanner(textfile.NewText(from)), true
		lines.Buffer(nil, maxLine+1)
		lines.Split(func(data []byte, atEOF bool) (int, []byte, error) {
			n, line, err := bufio.ScanLines(data, atEOF)
			terminated = n == 0 || data[n-1] == '\n'
			return n, line, err
		})
		number := 1
		for ; lines.Scan(); number++ {
			line := bytes.TrimSpace(bytes.TrimPrefix(lines.Bytes(), []byte(textfile.ByteOrderMark))) // files may have been joined
			if len(line) == 0 {
				continue
			}
			e, err := decode(line)
			if err != nil && !terminated && begins(line) && !json.Valid(line) {
				err = ErrTorn
			}
			if e.Line = number; err != nil {
				yield(e, fmt.Errorf("line %d %w", number, err))
				return
			}
			if !yield(e, nil) {
				return
			}
		}
		if err := lines.Err(); errors.Is(err, bufio.ErrTooLong) {
			yield(Entry{}, fmt.Errorf("line %d has more than %d bytes, so this is no recording", number, maxLine))
		} else if err != nil {
			yield(Entry{}, fmt.Errorf("line %d: %w", number, err))
		}
	}
}

// begins reports whether a text may be the beginning of an entry as a Recorder writes it.
func begins(text []byte) bool {
	first := []byte(`{"time":"`)
	return bytes.HasPrefix(text, first) || bytes.HasPrefix(first, text)
}

func decode(line []byte) (Entry, error) {
	var e struct {
		Entry
		Payload *string `json:"payload"`
		Result  *string `json:"result"`
	}
	if !utf8.Valid(line) {
		return Entry{}, errors.New("is not UTF-8; correct or remove it")
	}
	if err := json.Unmarshal(line, &e); err != nil {
		return Entry{}, fmt.Errorf("is damaged: %.100s; correct or remove it", err.Error())
	}
	if e.Payload == nil || e.Result == nil {
		return Entry{}, errors.New(`lacks "payload" or "result"; give a file of --legacy-record`)
	}
	e.Entry.Payload, e.Entry.Result = *e.Payload, *e.Result
	return e.Entry, nil
}
