package textport

import (
	"bytes"
	"errors"
	"log/slog"
	"regexp"
	"time"
)

// errHTTP ends a connection that begins as HTTP or HTTPS. Any web page can make a browser send a request to a text
// port. If its head were skipped as malformed lines, its body would run as tasks.
var errHTTP = errors.New("the connection begins as HTTP")

// requestLine matches the first line of HTTP, with any method.
var requestLine = regexp.MustCompile(`^\S+ \S+ HTTP/\d\.\d$`)

const (
	// tlsHandshake is the beginning of HTTPS. A page's server chooses parts of a handshake, such as its ticket.
	tlsHandshake = "\x16\x03"
	// hostHeader is the beginning of a browser's second line.
	hostHeader = "Host:"
)

// first is next for the first message. It returns errHTTP if that begins HTTP.
func (r *reader) first() ([]byte, error) {
	line, err := r.message()
	switch {
	case err != nil:
		return nil, err
	case bytes.HasPrefix(line, []byte(tlsHandshake)):
		return nil, errHTTP
	case !requestLine.Match(line):
		return line, nil
	case !selfContained(line):
		return nil, errHTTP
	}
	// A method may contain '|', so "TASK|1|GET / HTTP/1.1" is both a task and a request line. The next line decides.
	line = bytes.Clone(line)
	if len(r.frame.rest()) < len(hostHeader) {
		_ = r.read(time.Now().Add(r.quiet)) // a lasting error comes again with the next read
	}
	if bytes.HasPrefix(r.frame.rest(), []byte(hostHeader)) {
		return nil, errHTTP
	}
	return line, nil
}

// logHTTP logs a connection that has ended with errHTTP.
func (p *port) logHTTP(log *slog.Logger) {
	write := log.Warn
	if !p.mayWarn() {
		write = log.Debug
	}
	write("HTTP request at a text port; the connection is closed", "port", p.name)
}
