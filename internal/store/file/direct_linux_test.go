package file

import (
	"os"
	"path/filepath"
	"testing"

	"github.com/cockroachdb/pebble/v2/vfs"
)

func TestDirect_WriteNotAlignedEnough_UsesThePageCache(t *testing.T) {
	name := filepath.Join(t.TempDir(), "file")
	f, err := vfs.Default.Create(name, vfs.WriteCategoryUnspecified)
	if err != nil {
		t.Fatal(err)
	}
	defer f.Close()
	if _, err := direct(f).WriteAt([]byte("odd"), 1); err != nil {
		t.Fatal(err)
	}
	if got, err := os.ReadFile(name); err != nil || string(got) != "\x00odd" {
		t.Errorf("got %q, %v", got, err)
	}
}
