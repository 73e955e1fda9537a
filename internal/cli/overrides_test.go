package cli

import (
	"bytes"
	"encoding/json"
	"log/slog"
	"os"
	"path/filepath"
	"reflect"
	"strings"
	"testing"

	"github.com/spf13/cobra"
)

func TestOverrides_FlagBesideVariableOrKey_WarnsOnlyIfTheyDiffer(t *testing.T) {
	for _, c := range []struct {
		flag, args, variable, key string
		differs                   bool
	}{
		{"grpc", "--grpc=a:1", "secret:1", "secret:1", true},
		{"grpc", "--grpc=a:1", "", "''", true},
		{"grpc", "--grpc=a:1", "a:1", "a:1", false},
		{"drain-timeout", "--drain-timeout=60s", "1m", "1m0s", false},
		{"drain-timeout", "--drain-timeout=60s", "2m", "2m", true},
		{"max-tasks", "--max-tasks=1000", "1_000", "1_000", false},
		{"max-tasks", "--max-tasks=7", "secret", "secret", true},
		{"quiet", "--quiet", "yes", "on", false},
		{"quiet", "--quiet", "no", "off", true},
		{"log", "--log=text", "TEXT", "Text", false},
		{"log-level", "--log-level=warn", "WARN", "Warn", false},
		{"log-level", "--log-level=warn", "debug", "debug", true},
		{"functions", "--functions=a --functions=b", "a, b", "[a, b]", false},
		{"functions", "--functions=a", "a,secret", "[a, secret]", true},
		{"exec", "--exec=a,b --exec=c", "a,b\nc", "['a,b', c]", false},
		{"exec", "--exec=a,b", "a\nb", "[a, b]", true},
		{"label", "--label=a=1 --label=b=2", "b=2\na=1", "{b: 2, a: 1}", false},
		{"label", "--label=a=1", "a=secret", "{a: secret}", true},
	} {
		t.Run(c.args+" "+c.variable, func(t *testing.T) {
			args := strings.Fields(c.args)
			alone, _, _ := with(t, "{}", args...)
			t.Setenv(envName(c.flag), c.variable)
			o, said, code := with(t, "# a comment\n"+c.flag+": "+c.key, args...)
			for _, source := range []string{envName(c.flag), "c.yaml:2"} {
				warning := `level=WARN msg="` + overrideMessage + `" flag=--` + c.flag + " ignored=" + source
				if strings.Contains(said, warning) != c.differs {
					t.Errorf("want a warning about %s: %v; got %q", source, c.differs, said)
				}
			}
			if code != OK || strings.Contains(said, "secret") {
				t.Errorf("exit code %d, %q", code, said)
			}
			alone.log, o.log = nil, nil
			if !reflect.DeepEqual(o, alone) {
				t.Errorf("the comparison has changed the settings from %+v to %+v", alone, o)
			}
		})
	}
}

func TestOverrides_VariableThatWouldNotApply_DoesNotWarn(t *testing.T) {
	for name, value := range map[string]string{"NONE": "2", "SHARED": "word", "NEEDS": "2", "PLAIN": ""} {
		t.Setenv("REPARTO_"+name, value)
	}
	stderr := func(args string) string {
		c := &cobra.Command{Use: "prog", RunE: func(*cobra.Command, []string) error { return nil }}
		for _, name := range []string{"none", "shared", "needs", "plain", "other"} {
			c.Flags().Int(name, 0, "")
		}
		AddConfigFlags(c.Flags())
		AddLogFlags(c.Flags(), slog.LevelInfo)
		NoVariable(c.Flags(), "none")
		PreferVariable(c.Flags(), "shared", "REPARTO_OWN")
		VariableNeeds(c.Flags(), "needs", "other")
		OneValue(c.Flags(), "needs")
		var out, errs bytes.Buffer
		if code := Run(t.Context(), c, strings.Fields(args), nil, &out, &errs); code != OK || out.Len() > 0 {
			t.Errorf("%s: exit code %d, output %q", args, code, &out)
		}
		return errs.String()
	}
	if said := stderr("--none=1 --shared=1 --needs=1 --plain=1"); said != "" {
		t.Error(said)
	}
	said := stderr("--needs=1 --other=1 --plain=1")
	if strings.Count(said, "\n") != 1 || !strings.Contains(said, "flag=--needs ignored=REPARTO_NEEDS") {
		t.Errorf("got %q", said)
	}
}

func TestOverrides_LogFormat_IsKeptAndStdoutStaysEmpty(t *testing.T) {
	t.Setenv("REPARTO_GRPC", "other")
	for _, format := range []string{"json", "classic"} {
		c, _ := newConfigured()
		var out, errs bytes.Buffer
		Run(t.Context(), c, []string{"--grpc=mine", "--log", format}, nil, &out, &errs)
		if out.Len() > 0 || !strings.Contains(errs.String(), "REPARTO_GRPC") || json.Valid(errs.Bytes()) != (format == "json") {
			t.Errorf("%s: stdout %q, stderr %q", format, &out, &errs)
		}
	}
}

func TestOverrides_TokenFileBesideTheVariable_WarnsOnlyIfTheyDiffer(t *testing.T) {
	file := filepath.Join(t.TempDir(), "token")
	if err := os.WriteFile(file, []byte("secret1\n"), 0o600); err != nil {
		t.Fatal(err)
	}
	for variable, warnings := range map[string]int{"": 0, "secret1": 0, "secret2": 1} {
		t.Setenv(TokenVariable, variable)
		var said bytes.Buffer
		p := Peer{tokenFile: file}
		if err := p.read(t.Context(), slog.New(slog.NewTextHandler(&said, nil))); err != nil {
			t.Fatal(err)
		}
		if strings.Count(said.String(), TokenVariable) != warnings || strings.Contains(said.String(), "secret") {
			t.Errorf("with %q: %s", variable, &said)
		}
	}
}
