package cli

import (
	"context"
	"errors"
	"fmt"
	"log/slog"
	"os"
	"strings"
	"sync"
	"time"

	"google.golang.org/genproto/googleapis/rpc/errdetails"
	"google.golang.org/grpc/codes"
	"google.golang.org/grpc/status"

	"reparto/gen/reason"
	"reparto/internal/host/smallfile"
)

// TokenVariable names the environment variable for the token itself.
const TokenVariable = "REPARTO_TOKEN"

var tokenOverride = override{"--token-file", TokenVariable}

// token sends a token with each call, as "authorization: Bearer TOKEN". Before each
// call it checks its file, and reads it again if it has changed. It implements gRPC's
// credentials.PerRPCCredentials.
type token struct {
	from   string // the flag or variable it came from, for messages
	secure bool   // TLS is in use, and the token must not be sent without it
	file   string // empty: the value never changes
	log    *slog.Logger

	mu     sync.Mutex
	value  string
	read   time.Time // modification time of the file when it was read
	size   int64
	once   bool // a pipe or device, which can't be read again
	warned bool // it is already logged that the file can't be used
}

// openToken returns the token from the file or, if no file is named, from value. It
// returns nil without either. It waits for a pipe until ctx ends. Errors do not contain
// the token.
func openToken(ctx context.Context, file, value string, log *slog.Logger) (*token, error) {
	if log == nil {
		log = slog.New(slog.DiscardHandler)
	}
	t := &token{from: "--token-file", file: file, log: log}
	if file == "" {
		if value == "" {
			return nil, nil
		}
		t.from = "the environment variable " + TokenVariable
		var err error
		if t.value, err = checkToken(value); err != nil {
			return nil, fmt.Errorf("%s: %w", t.from, err)
		}
		return t, nil
	}
	if err := t.readFirst(ctx); err != nil {
		return nil, err
	}
	if value != "" && strings.TrimSpace(value) != t.value { // only servers pass a log
		logOverrides(log, []override{tokenOverride})
	}
	return t, nil
}

// OpenTokenFile reads the token for another server than the balancer, from the file that a flag names. The result
// returns the present token, as with --token-file, and may be called concurrently.
func OpenTokenFile(ctx context.Context, flag, file string, log *slog.Logger) (func() string, error) {
	t := &token{from: flag, file: file, log: log}
	if err := t.readFirst(ctx); err != nil {
		return nil, err
	}
	return t.current, nil
}

// readFirst reads the file for the first time. It waits for a pipe until ctx ends.
func (t *token) readFirst(ctx context.Context) error {
	info, err := os.Stat(t.file)
	if err == nil {
		err = t.take(info, func(name string) ([]byte, error) { return smallfile.Read(ctx, name) })
	}
	if err != nil {
		return fmt.Errorf("%s: %w", t.from, err)
	}
	smallfile.CheckSecret(t.log, t.file)
	return nil
}

// TokenHint returns how to give a valid token if the balancer has refused the credentials
// of a call, and "" for any other error. It continues the error's message.
func TokenHint(err error) string {
	s, ok := status.FromError(err)
	if !ok || s.Code() != codes.Unauthenticated {
		return ""
	}
	for _, detail := range s.Details() {
		if info, ok := detail.(*errdetails.ErrorInfo); ok && info.GetReason() == string(reason.BadCertificate) {
			return ""
		}
	}
	return "; give a valid token by --token-file FILE or $" + TokenVariable
}

// refresh reads the file if it has changed. A pipe is read only once.
func (t *token) refresh() error {
	info, err := os.Stat(t.file)
	if err != nil {
		return err
	}
	if !info.Mode().IsRegular() && t.once || info.ModTime().Equal(t.read) && info.Size() == t.size {
		return nil
	}
	return t.take(info, smallfile.ReadAgain)
}

// take reads the file. info describes its state before the read.
func (t *token) take(info os.FileInfo, read func(name string) ([]byte, error)) error {
	text, err := read(t.file)
	if err != nil {
		return err
	}
	t.read, t.size, t.once = info.ModTime(), info.Size(), !info.Mode().IsRegular()
	value, err := checkToken(string(text))
	if err != nil {
		return fmt.Errorf("%s: %w", t.file, err)
	}
	t.value = value
	return nil
}

// checkToken returns the token without surrounding white space.
func checkToken(s string) (string, error) {
	s = strings.TrimSpace(s)
	if s == "" {
		return "", errors.New("there is no token in it")
	}
	if i := strings.IndexFunc(s, func(r rune) bool { return r <= ' ' || r > '~' }); i >= 0 {
		return "", fmt.Errorf("what is in it is no token: character %d is white space or not ASCII; it is to hold one token and nothing else", i+1)
	}
	return s, nil
}

// GetRequestMetadata implements credentials.PerRPCCredentials.
func (t *token) GetRequestMetadata(context.Context, ...string) (map[string]string, error) {
	return map[string]string{"authorization": "Bearer " + t.current()}, nil
}

// current returns the token. If the file can't be read any more, it returns the old one:
// the server decides whether that is still valid.
func (t *token) current() string {
	t.mu.Lock()
	defer t.mu.Unlock()
	if t.file != "" {
		err := t.refresh()
		if err != nil && !t.warned {
			t.log.Warn("the token's file can't be used; the token read before stays", "error", err)
		}
		t.warned = err != nil
	}
	return t.value
}

func (t *token) RequireTransportSecurity() bool { return t.secure }
