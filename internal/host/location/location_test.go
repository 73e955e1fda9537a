package location

import (
	"os"
	"testing"

	"reparto/internal/test/testkit"
)

func TestLocation(t *testing.T) {
	t.Setenv("HOME", "/home/u")
	t.Chdir(t.TempDir())
	if err := os.MkdirAll("~/old", 0o700); err != nil {
		t.Fatal(err)
	}
	testkit.Forms(t, Location, map[string]string{
		"POSTGRES://U:P@Host/D": "postgres://U:P@Host/D", "Memory:": "memory:", "FILE:Data": "file:Data", "file:///abs": "file:///abs", "": "",
		"file:~/data": "file:/home/u/data", "file:~backup": "file:~backup", `C:\data`: `C:\data`,
		"file://d3": "!file:d3 for a directory below this one, or file:/d3", "file:~/old": "!want ./~/old or /home/u/old",
	})
}
