package script

import "bytes"

// LineWriter calls Handle with each line of a driver's output.
type LineWriter struct {
	Handle func(string)
	rest   []byte
}

func (w *LineWriter) Write(p []byte) (int, error) {
	for part := range bytes.Lines(p) {
		w.rest = append(w.rest, part...)
		if part[len(part)-1] == '\n' || len(w.rest) > MaxLine {
			line := string(bytes.TrimRight(w.rest, "\r\n"))
			w.rest = w.rest[:0]
			w.Handle(line)
		}
	}
	return len(p), nil
}
