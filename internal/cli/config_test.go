package cli

import (
	"bytes"
	"context"
	"io"
	"os"
	"path/filepath"
	"regexp"
	"strings"
	"testing"
	"time"

	"github.com/spf13/cobra"
)

// configured is a command with flags of each kind.
type configured struct {
	address string
	limit   int
	wait    time.Duration
	quiet   bool
	execs   []string
	names   []string
	labels  Pairs
	log     *Log
	ran     bool
}

func newConfigured() (*cobra.Command, *configured) {
	o := &configured{}
	c := &cobra.Command{Use: "prog", Args: cobra.NoArgs, RunE: func(*cobra.Command, []string) error {
		o.ran = true
		return nil
	}}
	f := c.Flags()
	AddConfigFlags(f)
	f.StringVar(&o.address, "grpc", "localhost:1", "where")
	f.IntVar(&o.limit, "max-tasks", 7, "how many")
	f.DurationVar(&o.wait, "drain-timeout", time.Second, "how long")
	f.BoolVar(&o.quiet, "quiet", false, "whether")
	f.StringArrayVar(&o.execs, "exec", nil, "what")
	f.StringSliceVar(&o.names, "functions", nil, "which")
	f.Var(&o.labels, "label", "shown")
	o.log = AddLogFlags(f, 0)
	return c, o
}

// with runs the command with a file, and returns the resulting settings, the output and
// the exit code.
func with(t *testing.T, file string, args ...string) (o *configured, said string, code int) {
	t.Helper()
	path := filepath.Join(t.TempDir(), "c.yaml")
	if err := os.WriteFile(path, []byte(file), 0o600); err != nil {
		t.Fatal(err)
	}
	c, o := newConfigured()
	var out bytes.Buffer
	code = Run(context.Background(), c, append([]string{"--config", path}, args...), strings.NewReader(""), &out, &out)
	said = strings.ReplaceAll(out.String(), path, "c.yaml")
	return o, quotedPlace.ReplaceAllString(said, "=$1"), code
}

// quotedPlace matches a line of that file as a value in the log, which has quotes if the whole path has a space.
var quotedPlace = regexp.MustCompile(`="(c\.yaml:\d+)"`)

const whole = `# all of it
grpc: 0.0.0.0:9090
max-tasks: 12
drain-timeout: 1m30s
quiet: true
exec: ["a=b c", d=e]
functions:
  - sum
  - echo
label: {room: gpu, rack: 7}
log-level: warn
`

func TestConfig_File_SetsFlagsOfEachKind(t *testing.T) {
	o, said, code := with(t, whole)
	if code != OK || said != "" || !o.ran {
		t.Fatalf("exit %d, %q", code, said)
	}
	if o.address != "0.0.0.0:9090" || o.limit != 12 || o.wait != 90*time.Second || !o.quiet ||
		strings.Join(o.execs, "|") != "a=b c|d=e" || strings.Join(o.names, "|") != "sum|echo" ||
		len(o.labels) != 2 || o.labels["room"] != "gpu" || o.labels["rack"] != "7" || o.log.levelName.Value != "warn" {
		t.Errorf("%+v", o)
	}
}

func TestConfig_FlagEnvironmentAndFile_HaveThisPrecedence(t *testing.T) {
	t.Setenv("REPARTO_MAX_TASKS", "20")
	t.Setenv("REPARTO_DRAIN_TIMEOUT", "2s")
	t.Setenv("REPARTO_EXEC", "x=y")
	o, said, code := with(t, whole, "--max-tasks", "30", "--label", "a=b")
	if code != OK {
		t.Fatal(said)
	}
	if o.limit != 30 || o.wait != 2*time.Second || o.address != "0.0.0.0:9090" || strings.Join(o.execs, "|") != "x=y" || len(o.labels) != 1 {
		t.Errorf("%+v", o)
	}
}

func TestConfig_FileInEnvironment_IsRead(t *testing.T) {
	path := filepath.Join(t.TempDir(), "c.yaml")
	if err := os.WriteFile(path, []byte("max-tasks: 3\n"), 0o600); err != nil {
		t.Fatal(err)
	}
	t.Setenv("REPARTO_CONFIG", path)
	c, o := newConfigured()
	var out bytes.Buffer
	if code := Run(context.Background(), c, nil, strings.NewReader(""), &out, &out); code != OK || o.limit != 3 {
		t.Errorf("exit %d, limit %d: %s", code, o.limit, out.String())
	}
}

func TestConfig_InvalidFile_SaysWhereAndWhy(t *testing.T) {
	for file, want := range map[string]string{
		"grpc: a\nmax-task: 3\n":         "c.yaml:2: max-task is an unknown key; is max-tasks meant?",
		"grpc: a\n\nzebra: 3\n":          "c.yaml:3: zebra is an unknown key; the keys are the names of the flags, without dashes in front",
		"config: other.yaml\n":           "c.yaml:1: config is an unknown key",
		"print-config: true\n":           "c.yaml:1: print-config is an unknown key",
		"--grpc: a\n":                    "c.yaml:1: --grpc is an unknown key; is grpc meant?",
		"grpc: a\nmax-tasks: many\n":     "c.yaml:2: max-tasks: \"many\": want a whole number",
		"drain-timeout: 5\n":             "c.yaml:1: drain-timeout: \"5\": want a duration such as 90s",
		"grpc: a\ngrpc: b\n":             "c.yaml:2: grpc is there twice, first at line 1",
		"grpc:\n":                        "c.yaml:1: grpc has no value; give one, or '' for an empty text",
		"grpc: [a, b]\n":                 "c.yaml:1: grpc is a list; want one value",
		"label: room\n":                  "c.yaml:1: label is text; want lines of KEY: VALUE",
		"exec: [[a]]\n":                  "c.yaml:1: exec[0] is a list; want one value",
		"just words\n":                   "c.yaml:1: the file is text; want lines of KEY: VALUE",
		"grpc: a\n---\ngrpc: b\n":        "c.yaml: has more than one YAML document",
		"grpc: [a\n":                     "c.yaml: line",
		"log-level: loud\n":              "c.yaml:1: log-level: \"loud\": \"loud\" is not one of debug, info, warn, error",
		"grpc: a\nlabel: {a: b, a: c}\n": "c.yaml:2: label.a is there twice",
	} {
		o, said, code := with(t, file)
		if code != Usage || !strings.Contains(said, want) || o.ran {
			t.Errorf("%q: exit %d, %q; want %q", file, code, said, want)
		}
	}
	for _, file := range []string{"", "# nothing\n", "---\n"} {
		if _, said, code := with(t, file); code != OK {
			t.Errorf("%q: exit %d, %s", file, code, said)
		}
	}
	c, _ := newConfigured()
	var out bytes.Buffer
	if code := Run(context.Background(), c, []string{"--config", "/nowhere/c.yaml"}, strings.NewReader(""), &out, &out); code != Usage || !strings.Contains(out.String(), "/nowhere/c.yaml") {
		t.Errorf("exit %d, %s", code, out.String())
	}
}

// TestPrintConfig_Output_CanBeReadAgain: --print-config does not run the command and prints
// the source of each value. Reading the output again gives the same settings.
func TestPrintConfig_Output_CanBeReadAgain(t *testing.T) {
	t.Setenv("REPARTO_DRAIN_TIMEOUT", "2s")
	for _, file := range []string{whole, ""} {
		o, printed, code := with(t, file, "--max-tasks", "30", "--print-config")
		if code != OK || o.ran {
			t.Fatalf("exit %d, ran %v: %s", code, o.ran, printed)
		}
		for _, want := range []string{"max-tasks: 30 # flag\n", "drain-timeout: 2s # environment\n"} {
			if !strings.Contains(printed, want) {
				t.Errorf("%q is not in\n%s", want, printed)
			}
		}
		again, said, code := with(t, printed, "--print-config")
		for _, origin := range []string{"default", "file", "environment", "flag"} {
			said, printed = strings.ReplaceAll(said, "# "+origin+"\n", "\n"), strings.ReplaceAll(printed, "# "+origin+"\n", "\n")
		}
		if code != OK || said != printed {
			t.Errorf("exit %d; read again it is\n%s\nand was\n%s", code, said, printed)
		}
		o.log, again.log = nil, nil
	}
}

func TestSettings_RunningCommand_HaveTheirSourcesAndNoPassword(t *testing.T) {
	path := filepath.Join(t.TempDir(), "c.yaml")
	if err := os.WriteFile(path, []byte("max-tasks: 3\n"), 0o600); err != nil {
		t.Fatal(err)
	}
	t.Setenv("REPARTO_QUIET", "true")
	c, o := newConfigured()
	configOf(c.Flags()).Redact("grpc", func(string) string { return "amqp://user:xxx@host" })
	args := []string{"--config", path, "--grpc", "amqp://user:secret@host"}
	if code := Run(context.Background(), c, args, strings.NewReader(""), io.Discard, io.Discard); code != OK {
		t.Fatal(code)
	}
	o.limit = -1 // changed by the command itself
	got := map[string]Setting{}
	for _, s := range configOf(c.Flags()).Settings(c.Flags()) {
		got[s.Name] = s
	}
	for _, want := range []Setting{
		{"grpc", "amqp://user:xxx@host", "flag"}, {"max-tasks", "3", "file"}, {"quiet", "true", "environment"}, {"drain-timeout", "1s", "default"},
	} {
		if got[want.Name] != want {
			t.Errorf("got %v, want %v", got[want.Name], want)
		}
	}
	if _, ok := got["config"]; ok {
		t.Error("--config is among the settings")
	}
}
