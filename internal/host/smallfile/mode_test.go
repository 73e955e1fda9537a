package smallfile

import (
	"bytes"
	"encoding/json"
	"errors"
	"io/fs"
	"log/slog"
	"os"
	"os/exec"
	"path/filepath"
	"runtime"
	"strings"
	"testing"

	"reparto/internal/test/testkit"
)

func TestCheck_ModeOfFile_WarnsOnlyOfOthers(t *testing.T) {
	if runtime.GOOS == "windows" {
		t.Skip("files have no such mode")
	}
	name := filepath.Join(t.TempDir(), "file")
	if err := os.WriteFile(name, nil, 0o600); err != nil {
		t.Fatal(err)
	}
	for _, c := range []struct {
		mode            fs.FileMode
		secret, trusted bool
	}{
		{0o400, false, false}, {0o640, false, false}, {0o660, false, false},
		{0o604, true, false}, {0o644, true, false}, {0o602, true, true}, {0o666, true, true},
	} {
		if err := os.Chmod(name, c.mode); err != nil {
			t.Fatal(err)
		}
		for kind, want := range map[string]bool{"secret": c.secret, "trusted": c.trusted} {
			var out bytes.Buffer
			log := slog.New(slog.NewTextHandler(&out, nil))
			if kind == "secret" {
				CheckSecret(log, name)
			} else {
				CheckTrusted(log, name)
			}
			got := out.String()
			if (got != "") != want || want && (!strings.Contains(got, name) || !strings.Contains(got, "mode="+c.mode.String()) || !strings.Contains(got, "chmod o")) {
				t.Errorf("%v, %s: it logs %q, want a warning: %v", c.mode, kind, got, want)
			}
		}
	}
	log := slog.New(slog.NewTextHandler(t.Output(), nil))
	CheckSecret(log, "")
	CheckSecret(log, name+".missing")
}

func TestCheck_PathNeedsQuotes_TheRemedyWorks(t *testing.T) {
	testkit.Unix(t, "sh")
	name := filepath.Join(t.TempDir(), "Ana's $files", "the key")
	err := errors.Join(os.Mkdir(filepath.Dir(name), 0o700), os.WriteFile(name, nil, 0o600))
	if err != nil {
		t.Fatal(err)
	}
	for _, check := range []func(*slog.Logger, string){CheckSecret, CheckTrusted} {
		if err := os.Chmod(name, 0o666); err != nil {
			t.Fatal(err)
		}
		var out bytes.Buffer
		log := slog.New(slog.NewJSONHandler(&out, nil))
		check(log, name)
		var warning struct{ Remedy string }
		if err := json.NewDecoder(&out).Decode(&warning); err != nil {
			t.Fatal(err)
		}
		said, err := exec.CommandContext(t.Context(), "sh", "-c", warning.Remedy).CombinedOutput()
		check(log, name)
		if err != nil || out.Len() > 0 {
			t.Errorf("after %s: %v, %s%s", warning.Remedy, err, said, &out)
		}
	}
}
