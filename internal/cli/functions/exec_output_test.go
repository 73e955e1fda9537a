package functions

import (
	"log/slog"
	"slices"
	"strings"
	"testing"
)

func TestLineLogger_CarriageReturns_KeepTheLastWords(t *testing.T) {
	progress := strings.Repeat("frame=1 fps=25\r", 10_000)
	for _, text := range []string{
		progress + "no space\n", progress + "no space", "\r50%\r" + progress + "\nno space\r\n", "no space\r\n\r\n", progress + "no space\r    \r",
	} {
		for _, size := range []int{1, 7, len(text)} {
			var log strings.Builder
			l := &lineLogger{ctx: t.Context(), room: 1 << 10, log: slog.New(slog.NewTextHandler(&log, nil))}
			for part := range slices.Chunk([]byte(text), size) {
				_, _ = l.Write(part)
			}
			l.close()
			if l.last != "no space" || !strings.Contains(log.String(), "no space") || l.dropped > 0 {
				t.Errorf("…%q in parts of %d: the last line is %.40q, and %d bytes were dropped", text[max(len(text)-20, 0):], size, l.last, l.dropped)
			}
		}
	}
}
