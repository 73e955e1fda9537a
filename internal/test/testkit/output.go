package testkit

import (
	"bytes"
	"fmt"
	"log/slog"
	"regexp"
	"sync"
	"testing"
)

// Output stores what a program or a logger writes. The zero value is empty. Its methods
// may be called concurrently.
type Output struct {
	mu   sync.Mutex
	text bytes.Buffer
}

// Write implements io.Writer.
func (o *Output) Write(p []byte) (int, error) {
	o.mu.Lock()
	defer o.mu.Unlock()
	return o.text.Write(p)
}

// String returns all that has been written.
func (o *Output) String() string {
	o.mu.Lock()
	defer o.mu.Unlock()
	return o.text.String()
}

// Logger returns a logger that writes records of at least this level as text.
func (o *Output) Logger(least slog.Level) *slog.Logger {
	return slog.New(slog.NewTextHandler(o, &slog.HandlerOptions{Level: least}))
}

// WaitFor waits for text that matches the regular expression, and returns the match and
// its groups. It fails the test after Patience.
func (o *Output) WaitFor(t testing.TB, pattern string) (groups []string) {
	t.Helper()
	defer func() {
		if groups == nil {
			t.Logf("the output is:\n%s", o)
		}
	}()
	re := regexp.MustCompile(pattern)
	Eventually(t, fmt.Sprintf("the output matches %q", pattern), func() bool {
		groups = re.FindStringSubmatch(o.String())
		return groups != nil
	})
	return groups
}
