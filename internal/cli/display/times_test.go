package display

import (
	"strings"
	"testing"

	"google.golang.org/grpc/codes"
	"google.golang.org/grpc/status"
)

func TestPlain_RefusedCredentials_NamesTheFlag(t *testing.T) {
	if got := Plain(status.Error(codes.Unauthenticated, "no credentials")).Error(); !strings.HasPrefix(got, "no credentials; ") || !strings.Contains(got, "--token-file") {
		t.Error(got)
	}
}
