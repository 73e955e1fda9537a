package file

import (
	"testing"

	"reparto/internal/test/testkit"
)

func TestMain(m *testing.M) {
	testkit.Overlap(8)
	testkit.CollectRarely()
	m.Run()
}
