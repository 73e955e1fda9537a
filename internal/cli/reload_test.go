package cli

import (
	"bytes"
	"context"
	"errors"
	"io"
	"log/slog"
	"os"
	"path/filepath"
	"strings"
	"testing"

	"github.com/spf13/cobra"
)

// TestReload_ChangedFile_AppliesReloadableKeys: changed reloadable settings are applied and logged, other changed
// settings are only logged, and an invalid configuration changes nothing.
func TestReload_ChangedFile_AppliesReloadableKeys(t *testing.T) {
	path := filepath.Join(t.TempDir(), "c.yaml")
	write := func(text string) {
		if err := os.WriteFile(path, []byte(text), 0o600); err != nil {
			t.Fatal(err)
		}
	}
	write("max-tasks: 1\ngrpc: a\n")
	c, o := newConfigured()
	if code := Run(context.Background(), c, []string{"--config", path, "--drain-timeout", "3s"}, strings.NewReader(""), io.Discard, io.Discard); code != OK {
		t.Fatal(code)
	}
	o.address = "changed by the command itself"
	var log bytes.Buffer
	inForce, refuse := 0, error(nil)
	r := Reloader{Running: c, Reloadable: []string{"max-tasks", "log-level"}, Log: slog.New(slog.NewTextHandler(&log, nil)),
		Fresh: func() (*cobra.Command, func() error) {
			c, fresh := newConfigured()
			return c, func() error {
				if refuse == nil {
					inForce = fresh.limit
				}
				return refuse
			}
		}}
	for _, step := range []struct {
		file    string
		refuse  error
		inForce int
		said    []string
	}{
		{"max-tasks: 2\ngrpc: a\n", nil, 2, []string{`key=max-tasks from=1 to=2`, "changed=1"}},
		{"max-tasks: 2\ngrpc: b\ndrain-timeout: 9s\n", nil, 2, []string{`needs a restart" key=grpc running=a configured=b`, "changed=1"}},
		{"max-tasks: 2\ngrpc: a\ndrain-timeout: 9s\n", nil, 2, []string{overrideMessage, "flag=--drain-timeout"}},
		{"max-tasks: 4\ngrpc: a\nzebra: 1\n", nil, 2, []string{"nothing has changed", "zebra"}},
		{"max-tasks: 5\ngrpc: a\n", errors.New("too few"), 2, []string{"nothing has changed", "too few"}},
		{"grpc: a\n", nil, 7, []string{`key=max-tasks from=2 to=7`, "changed=1"}},
		{"grpc: a\n", nil, 7, []string{"changed=0"}},
		{"max-tasks: 3\ngrpc: a\n", nil, 3, []string{"changed=1"}},
		{"", nil, 3, []string{"level=ERROR", "nothing has changed", "c.yaml: holds no key", "write {} into it"}},
		{"# max-tasks: 3\n# grpc: a\n", nil, 3, []string{"nothing has changed", "holds no key"}},
		{"---\n", nil, 3, []string{"nothing has changed", "holds no key"}},
		{"max-tasks: 3\ngrpc: a\n", nil, 3, []string{"changed=0"}},
		{"{}\n", nil, 7, []string{"key=max-tasks from=3 to=7", "key=grpc"}},
		{"", nil, 7, []string{"nothing has changed", "holds no key"}},
	} {
		write(step.file)
		log.Reset()
		refuse = step.refuse
		r.Reload(t.Context())
		if inForce != step.inForce {
			t.Errorf("after %q %d is in force; want %d", step.file, inForce, step.inForce)
		}
		for _, want := range step.said {
			if !strings.Contains(log.String(), want) {
				t.Errorf("after %q it said\n%swithout %q", step.file, log.String(), want)
			}
		}
	}
}

// TestReload_FileWasEmptyAtTheStart: an empty file is logged at the start, and keys
// added later are applied. Reloading the file while it is still empty is no error.
func TestReload_FileWasEmptyAtTheStart(t *testing.T) {
	for _, empty := range []string{"", "# nothing\n"} {
		path := filepath.Join(t.TempDir(), "c.yaml")
		write := func(text string) {
			if err := os.WriteFile(path, []byte(text), 0o600); err != nil {
				t.Fatal(err)
			}
		}
		write(empty)
		c, _ := newConfigured()
		if code := Run(context.Background(), c, []string{"--config", path}, strings.NewReader(""), io.Discard, io.Discard); code != OK {
			t.Fatal(code)
		}
		var log bytes.Buffer
		inForce := 7
		r := Reloader{Running: c, Reloadable: []string{"max-tasks"}, Log: slog.New(slog.NewTextHandler(&log, nil)),
			Fresh: func() (*cobra.Command, func() error) {
				c, fresh := newConfigured()
				return c, func() error { inForce = fresh.limit; return nil }
			}}
		says := func(want string) {
			t.Helper()
			if !strings.Contains(log.String(), want) {
				t.Errorf("it said\n%swithout %q", &log, want)
			}
			log.Reset()
		}
		if err := r.Beside(t.Context(), func(context.Context) error { return nil }); err != nil {
			t.Error(err)
		}
		says("level=WARN msg=\"the configuration file holds no key")
		r.Reload(t.Context())
		says("changed=0")
		write("max-tasks: 2\n")
		r.Reload(t.Context())
		says("from=7 to=2")
		write(empty)
		r.Reload(t.Context())
		says("holds no key")
		if inForce != 2 {
			t.Errorf("%d is in force", inForce)
		}
	}
}
