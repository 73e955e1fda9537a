//go:build !linux

package postgres

import (
	"testing"
	"time"

	"reparto/internal/test/testkit"
)

func (*comparison) cpu(b *testing.B) time.Duration {
	b.Helper()
	testkit.Linux(b, "/proc")
	return 0
}
