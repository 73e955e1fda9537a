// Package apitest holds what the tests of the calls share with those of the gRPC border: a scripted
// worker, a backend without workers, principals, and the comparison of errors.
package apitest

import (
	"context"
	"fmt"
	"os"
	"path/filepath"
	"strings"
	"testing"

	"google.golang.org/genproto/googleapis/rpc/errdetails"
	"google.golang.org/grpc/codes"
	"google.golang.org/grpc/metadata"
	"google.golang.org/grpc/status"

	"reparto/internal/api/auth"
)

// Refusal is an error as a peer receives it.
type Refusal struct {
	Code   codes.Code
	Reason string
	Field  string // of BadRequest; "" if there must be none
	Retry  bool   // whether there must be a RetryInfo
}

// Wants fails unless err matches want; it returns the error's metadata.
func Wants(t testing.TB, err error, want Refusal) map[string]string {
	t.Helper()
	st := status.Convert(err)
	var got Refusal
	var info *errdetails.ErrorInfo
	got.Code = st.Code()
	for _, d := range st.Details() {
		switch d := d.(type) {
		case *errdetails.ErrorInfo:
			info, got.Reason = d, d.Reason
		case *errdetails.BadRequest:
			got.Field = d.FieldViolations[0].Field
		case *errdetails.RetryInfo:
			got.Retry = d.RetryDelay.AsDuration() > 0
		}
	}
	if got != want {
		t.Fatalf("error %+v (%v), want %+v", got, err, want)
	}
	if info.GetDomain() != "reparto" || st.Message() == "" {
		t.Fatalf("domain %q message %q, want reparto and one", info.GetDomain(), st.Message())
	}
	return info.Metadata
}

// Principals opens a directory of principals, each with a token and the given YAML
// settings. It also returns a function that adds a principal's token to a context.
func Principals(t testing.TB, rights map[string]string) (*auth.Directory, func(context.Context, string) context.Context) {
	t.Helper()
	tokens := map[string]string{}
	var yaml strings.Builder
	yaml.WriteString("principals:\n")
	for name, what := range rights {
		token, hash := auth.NewToken()
		tokens[name] = token
		fmt.Fprintf(&yaml, "  - {name: %s, tokens: [%q], %s}\n", name, hash, what)
	}
	file := filepath.Join(t.TempDir(), "auth.yaml")
	if err := os.WriteFile(file, []byte(yaml.String()), 0o600); err != nil {
		t.Fatal(err)
	}
	d, err := auth.Open(file, auth.Options{})
	if err != nil {
		t.Fatal(err)
	}
	return d, func(ctx context.Context, name string) context.Context {
		return metadata.AppendToOutgoingContext(ctx, "authorization", "Bearer "+tokens[name])
	}
}
