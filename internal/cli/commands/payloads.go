package commands

import (
	"bufio"
	"bytes"
	"errors"
	"fmt"
	"io"

	"reparto/internal/text/textfile"
)

// maxLine is the longest accepted line of standard input, without its line feed. The
// balancer's own limit may be lower; then the balancer rejects the task.
const maxLine = 4 << 20

// payloads yields the payloads of tasks, one after another.
type payloads struct {
	given  []string
	lines  *bufio.Reader // nil if the payloads are arguments
	number int
	single bool // there is exactly one payload
	ended  bool // don't read again: on a terminal the user would have to press Ctrl-D twice
}

func source(given []string, fromStdin bool, stdin io.Reader) *payloads {
	if fromStdin {
		return &payloads{lines: bufio.NewReaderSize(textfile.NewText(stdin), 64<<10)}
	}
	return &payloads{given: given, single: len(given) == 1}
}

// next returns the next payload, or nil at the end; an empty payload is not nil. problem
// is an error of this payload alone; err ends the input.
func (p *payloads) next() (payload []byte, problem, err error) {
	p.number++
	if p.lines == nil {
		if p.number > len(p.given) {
			return nil, nil, nil
		}
		return []byte(p.given[p.number-1]), nil, nil
	}
	if p.ended {
		return nil, nil, nil
	}
	payload, problem, err = p.line()
	p.ended = payload == nil && problem == nil
	return payload, problem, err
}

// ready reports whether the next payload is available without waiting for input.
func (p *payloads) ready() bool { return p.lines == nil || p.lines.Buffered() > 0 }

// line reads a line of any length, but keeps at most maxLine bytes of it.
func (p *payloads) line() (line []byte, problem, err error) {
	line, size := []byte{}, 0
	for {
		part, err := p.lines.ReadSlice('\n')
		size += len(part)
		if size <= maxLine+2 { // \r\n do not count
			line = append(line, part...)
		}
		switch {
		case errors.Is(err, bufio.ErrBufferFull):
			continue
		case errors.Is(err, io.EOF) && size == 0:
			return nil, nil, nil
		case err != nil && !errors.Is(err, io.EOF):
			return nil, nil, err
		}
		break
	}
	line = bytes.TrimSuffix(line, []byte("\n"))
	line = bytes.TrimSuffix(line, []byte("\r"))
	if size > maxLine+2 || len(line) > maxLine {
		const form = "line %d has about %d bytes; at most %d are allowed: pass a larger payload with --file"
		return nil, &errInput{fmt.Sprintf(form, p.number, size, maxLine)}, nil
	}
	return line, nil, nil
}
