package display

import (
	"strings"
	"testing"
	"time"

	"google.golang.org/grpc/codes"
	"google.golang.org/grpc/status"
)

func TestPlain_RefusedCredentials_NamesTheFlag(t *testing.T) {
	if got := Plain(status.Error(codes.Unauthenticated, "no credentials")).Error(); !strings.HasPrefix(got, "no credentials; ") || !strings.Contains(got, "--token-file") {
		t.Error(got)
	}
}

func TestSpan_Ages_KeepTheirUnits(t *testing.T) {
	for d, want := range map[time.Duration]string{
		0: "0s", 2400 * time.Microsecond: "2ms", 1540 * time.Millisecond: "1.5s", time.Minute: "1m",
		70 * time.Second: "1m10s", 100 * time.Second: "1m40s", time.Hour: "1h", time.Hour + 10*time.Second: "1h",
		10*time.Hour + 10*time.Minute: "10h10m", 20*time.Hour + 40*time.Second: "20h1m", 24 * time.Hour: "24h", 49 * time.Hour: "2d",
	} {
		if got := Span(d); got != want {
			t.Errorf("%d s is printed as %s, want %s", int(d.Seconds()), got, want)
		}
	}
}
