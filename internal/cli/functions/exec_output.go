package functions

import (
	"bytes"
	"context"
	"errors"
	"io"
	"log/slog"
	"strings"
	"sync"

	"reparto/internal/text/clip"
	"reparto/worker"
)

var errOutput = errors.New("the command wrote too much")

// resultWriter passes a command's output on, up to limit bytes; 0: all. If the command writes
// more, or if the output can't be written, resultWriter calls stop, which ends the command.
type resultWriter struct {
	to     io.Writer
	size   int
	limit  int
	failed error
	stop   func(error)
}

func (w *resultWriter) Write(p []byte) (int, error) {
	if w.failed != nil {
		return 0, w.failed
	}
	if w.size += len(p); w.limit > 0 && w.size > w.limit {
		w.failed = errOutput
	} else {
		_, w.failed = w.to.Write(p)
	}
	if w.failed != nil {
		w.stop(w.failed)
		return 0, w.failed
	}
	return len(p), nil
}

// lockedReader allows a Read while an earlier one still blocks: it then waits for that one. A
// command may end without having read its whole input.
type lockedReader struct {
	mu sync.Mutex
	r  io.Reader
}

func (l *lockedReader) Read(p []byte) (int, error) {
	l.mu.Lock()
	defer l.mu.Unlock()
	return l.r.Read(p)
}

// maxLine is the maximum number of bytes kept of one line of standard error.
const maxLine = 4 << 10

// lineLogger logs each line written to it until room bytes are used, and keeps the last
// line that is not blank. Write accepts all data, so that a command is never stopped
// by its own error output.
type lineLogger struct {
	ctx      context.Context // of the task that the output belongs to
	log      *slog.Logger
	toTask   bool   // lines also go to the task's output
	tail     []byte // the end of all that was written; at most 2 × maxTail bytes
	room     int
	line     []byte // an incomplete line
	returned bool   // a carriage return follows line
	last     string
	dropped  int // bytes
}

// maxTail is how much of standard error a failure has as its stack, in bytes.
const maxTail = 8 << 10

// end returns the end of what was written, from the start of a line if it has one.
func (l *lineLogger) end() string {
	text := strings.TrimRight(strings.ToValidUTF8(string(l.tail), "\uFFFD"), " \r\n")
	if len(text) <= maxTail {
		return text
	}
	text = clip.Tail(text, maxTail)
	if _, lines, ok := strings.Cut(text, "\n"); ok {
		return lines
	}
	return text
}

func (l *lineLogger) Write(p []byte) (int, error) {
	if l.tail = append(l.tail, p...); len(l.tail) > 2*maxTail {
		l.tail = append(l.tail[:0], l.tail[len(l.tail)-3*maxTail/2:]...)
	}
	for rest := p; len(rest) > 0; {
		end := bytes.IndexAny(rest, "\r\n")
		if end < 0 {
			l.add(rest)
			break
		}
		l.add(rest[:end])
		if l.returned = rest[end] == '\r'; !l.returned {
			l.endLine()
		}
		rest = rest[end+1:]
	}
	return len(p), nil
}

// add continues the line. Text after a carriage return replaces the line, as a progress bar does on
// a terminal; spaces that only erase it do not.
func (l *lineLogger) add(part []byte) {
	if l.returned {
		if len(bytes.TrimSpace(part)) == 0 {
			return
		}
		l.line, l.returned = l.line[:0], false
	}
	keep := min(len(part), maxLine-len(l.line))
	l.line = append(l.line, part[:keep]...)
	l.dropped += len(part) - keep
}

func (l *lineLogger) endLine() {
	if l.toTask {
		worker.Log(l.ctx, string(l.line))
	}
	line := strings.TrimSpace(strings.ToValidUTF8(string(l.line), "\uFFFD"))
	l.line = l.line[:0]
	if line == "" {
		return
	}
	l.last = line
	if len(line) > l.room {
		// Drop all later lines too, so that the logged part has no gaps.
		l.room, l.dropped = 0, l.dropped+len(line)
		return
	}
	l.room -= len(line)
	l.log.InfoContext(l.ctx, "standard error", "line", line)
}

// close logs an incomplete last line and the number of dropped bytes. Do not write
// after close.
func (l *lineLogger) close() {
	if len(l.line) > 0 {
		l.endLine()
	}
	if l.dropped > 0 {
		l.log.WarnContext(l.ctx, "standard error was cut", "dropped_bytes", l.dropped)
	}
}
