package cli

import (
	"bytes"
	"context"
	"os"
	"path/filepath"
	"slices"
	"strings"
	"testing"

	"github.com/spf13/cobra"

	"reparto/internal/host/flagunit"
	"reparto/internal/test/testkit"
)

// printed returns what --print-config, or the error, says after one setting was given in each of three ways.
func printed(t *testing.T, name, value string) (all []string) {
	t.Helper()
	run := func(args ...string) {
		c := &cobra.Command{Use: "prog", RunE: func(*cobra.Command, []string) error { return nil }}
		f := c.Flags()
		AddConfigFlags(f)
		f.Int("attempts", 1, "how many, whatever their bytes")
		flagunit.Size(f, new(int64), "largest", 1, "of a payload")
		f.Bool("quiet", true, "whether")
		f.Duration("wait", 0, "how long")
		flagunit.Rate(f, new(float64), "caller-rate", 0, "tasks a second")
		flagunit.Rate(f, new(int), "lines", 0, "a second")
		f.String("store", "", "where")
		f.String("tls-ca", "", "a PEM `FILE`")
		f.String("note", "", "a text")
		f.Var(&Choice{Allowed: []string{"", "queue-one", "failed"}}, "choice", "which")
		AddLogFlags(f, 0)
		var out bytes.Buffer
		Run(context.Background(), c, append(args, "--print-config"), strings.NewReader(""), &out, &out)
		all = append(all, out.String())
	}
	run("--" + name + "=" + value)
	run("--config", saved(t, name+": "+value+"\r\n"))
	t.Setenv(envName(name), value)
	run()
	return all
}

func saved(t *testing.T, text string) string {
	t.Helper()
	path := t.TempDir() + "/c.yaml"
	if err := os.WriteFile(path, []byte("\uFEFF"+text), 0o600); err != nil {
		t.Fatal(err)
	}
	return path
}

func TestRun_TypedForms_MeanTheSameAsFlagVariableAndKey(t *testing.T) {
	testkit.SetHome(t, "/home/u")
	for _, c := range []struct{ name, typed, want string }{
		{"attempts", "010", "attempts: 10 #"}, {"attempts", "1kB", "want a whole number"},
		{"largest", "10MiB", "largest: 10485760 #"}, {"largest", "10 MB", "largest: 10000000 #"}, {"largest", "10M", "want 10MiB for"},
		{"quiet", "off", "quiet: false #"}, {"quiet", "maybe", "want true or false"},
		{"lines", "10/s", "lines: 10 #"}, {"lines", "30/min", "give a whole number"}, {"attempts", "1KiB", "want a whole number"},
		{"wait", "1d 30m", "wait: 24h30m #"}, {"caller-rate", "30/min", "caller-rate: 0.5 #"},
		{"store", "file:~/data", filepath.FromSlash("store: file:/home/u/data #")}, {"store", "POSTGRES://H/D", "store: postgres://H/D #"}, {"store", "file://d3", "two slashes"},
		{"tls-ca", "~/ca.pem", filepath.FromSlash("tls-ca: /home/u/ca.pem #")}, {"note", "~/Yes", "note: ~/Yes #"},
		{"choice", "QUEUE_ONE", "choice: queue-one #"}, {"log-level", "WARN", "log-level: warn #"},
	} {
		t.Run(c.name, func(t *testing.T) {
			for way, got := range printed(t, c.name, c.typed) {
				if !strings.Contains(got, c.want) {
					t.Errorf("%s in way %d gives\n%s\nwant %q", c.typed, way, got, c.want)
				}
			}
		})
	}
}

func TestConfig_ListAsOneValue_IsReadAsTheFlag(t *testing.T) {
	o, said, _ := with(t, "functions: sum, echo\nexec: a=b, c\n")
	if !slices.Equal(o.names, []string{"sum", "echo"}) || !slices.Equal(o.execs, []string{"a=b, c"}) {
		t.Fatalf("%q, %q: %s", o.names, o.execs, said)
	}
}

func TestPeerCheck_URL_BecomesAnAddress(t *testing.T) {
	for typed, want := range map[string]Peer{
		"http://host:9090": {Target: "host:9090"}, ":9090": {Target: "localhost:9090"}, "HTTPS://host/": {Target: "host:443"},
	} {
		p := Peer{Target: typed}
		if err := p.Check(); err != nil || p.Target != want.Target || p.TLS() != strings.HasPrefix(typed, "HTTPS") {
			t.Errorf("%s: %s, TLS %v, %v", typed, p.Target, p.TLS(), err)
		}
	}
	contradicting := Peer{Target: "http://host:9090"}
	if contradicting.tls.TLS = true; contradicting.Check() == nil {
		t.Error("http:// with --tls is accepted")
	}
	twice := Peers{Targets: []string{"Host:9090", "http://host:9090"}}
	if err := twice.Check(); err == nil || !strings.Contains(err.Error(), "twice") {
		t.Error(err)
	}
}
