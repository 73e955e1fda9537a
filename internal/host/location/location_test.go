package location

import (
	"os"
	"path/filepath"
	"testing"

	"reparto/internal/test/testkit"
	"reparto/internal/test/testkit/forms"
)

func TestLocation(t *testing.T) {
	testkit.SetHome(t, "/home/u")
	t.Chdir(t.TempDir())
	if err := os.MkdirAll("~/old", 0o700); err != nil {
		t.Fatal(err)
	}
	forms.Check(t, Location, map[string]string{
		"POSTGRES://U:P@Host/D": "postgres://U:P@Host/D", "Memory:": "memory:", "FILE:Data": "file:Data", "file:///abs": "file:///abs", "": "",
		"file:~/data": filepath.FromSlash("file:/home/u/data"), "file:~backup": "file:~backup", `C:\data`: `C:\data`,
		"file://d3":  "!file:d3 for a directory below this one, or file:/d3",
		"file:~/old": "!~ is ambiguous, since ./~/old exists",
	})
}

func TestLocation_AmbiguousForm_IsRefusedWhicheverDirectoryExists(t *testing.T) {
	testkit.Unix(t, "paths that begin with a slash")
	home := t.TempDir()
	testkit.SetHome(t, home)
	t.Chdir(t.TempDir())
	for _, dir := range []string{"~/both", home + "/both", home + "/old", "." + home + "/both"} {
		if err := os.MkdirAll(dir, 0o700); err != nil {
			t.Fatal(err)
		}
	}
	forms.Check(t, Location, map[string]string{
		"file:~/both":             "!want ./~/both or " + home + "/both",
		"file:/" + home + "/old":  "!two slashes are ambiguous",
		"file:/" + home + "/both": "!two slashes are ambiguous",
	})
}
