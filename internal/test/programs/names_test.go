package programs

import (
	"os"
	"os/exec"
	"path/filepath"
	"strings"
	"testing"

	"reparto/internal/test/testkit"
)

// runAs runs the file reparto under a name, as a link or a copy would. It returns the output and the exit code.
func runAs(t *testing.T, line ...string) (string, int) {
	t.Helper()
	command := exec.CommandContext(t.Context(), binaries.Path(t, "reparto"))
	command.Args = line
	p := testkit.Start(t, command)
	code := p.Exit()
	return p.Output(), code
}

func TestServer_AsACommandOfReparto_DoesTheSameAsUnderItsName(t *testing.T) {
	t.Parallel()
	for _, server := range []string{"adapter", "amqp", "balancer", "outbox"} {
		name := "reparto-" + server
		for _, c := range []struct {
			command, named []string
			has            string
			code           int
		}{
			{[]string{server, "--help"}, []string{"--help"}, "Usage:\n  " + name + " ", 0},
			{[]string{"help", server}, []string{"--help"}, "Usage:\n  " + name + " ", 0},
			{[]string{server, "--version"}, []string{"--version"}, name + " v", 0},
			{[]string{server, "--nonsense"}, []string{"--nonsense"}, "(see '" + name + " --help')", 2},
			{[]string{"__complete", server, "--log-l"}, []string{"__complete", "--log-l"}, "--log-level\t", 0},
		} {
			want, code := runAs(t, append([]string{name}, c.named...)...)
			if !strings.Contains(want, c.has) || code != c.code {
				t.Errorf("%s %q ends with %d, want %d and %q in:\n%s", name, c.named, code, c.code, c.has, want)
			}
			got, code := runAs(t, append([]string{"reparto"}, c.command...)...)
			// A completion writes to both outputs, whose lines may arrive in any order.
			if len(got) != len(want) || !strings.Contains(got, c.has) || code != c.code {
				t.Errorf("reparto %q ends with %d, and prints:\n%s\nwant:\n%s", c.command, code, got, want)
			}
		}
	}
}

func TestReparto_FileName_ChoosesTheProgram(t *testing.T) {
	t.Parallel()
	const balancer, commandLine = "accepts tasks from clients", "Submit tasks to a balancer"
	for name, want := range map[string]string{
		"/opt/my tools/reparto-balancer": balancer,
		"balancer":                       balancer,
		"Reparto-Balancer.EXE":           balancer,
		"balancer.exe":                   balancer,
		"reparto-balancer-0.13":          balancer,
		"reparto":                        commandLine,
		"client":                         commandLine,
		"balancerctl":                    commandLine,
		"/opt/reparto-balancer/reparto":  commandLine,
	} {
		if help, _ := runAs(t, name, "--help"); !strings.Contains(help, want) {
			t.Errorf("the help of %s lacks %q:\n%s", name, want, help)
		}
	}
}

func TestReparto_UnderANameOfTheUser_AdvisesCommandsThatExist(t *testing.T) {
	t.Parallel()
	for name, want := range map[string]string{"lb": "reparto", "client": "client"} {
		if got, _ := runAs(t, name, "--nonsense"); !strings.Contains(got, "(see '"+want+" --help')") {
			t.Errorf("%s says: %s", name, got)
		}
	}
}

func TestReparto_ManualPages_LeaveThoseOfTheServersAlone(t *testing.T) {
	t.Parallel()
	dir := t.TempDir()
	runAs(t, "reparto", "man", dir)
	for command, want := range map[string]bool{"submit": true, "balancer": false, "worker": false} {
		page := "reparto-" + command + ".1"
		if _, err := os.Stat(filepath.Join(dir, page)); (err == nil) != want {
			t.Errorf("%s: %v, want it written: %v", page, err, want)
		}
	}
}

func TestReparto_WordOfAServerElsewhere_StartsNoServer(t *testing.T) {
	t.Parallel()
	for _, c := range []struct {
		line []string
		has  string
		code int
	}{
		{[]string{"--help"}, "Commands to run servers (the worker is reparto-worker):\n  adapter ", 0},
		{[]string{"__complete", "balancer"}, "balancer\tAssign tasks", 0},
		{[]string{"submit", "balancer", "--help"}, "reparto submit: ", 2},
		{[]string{"--log-level=debug", "balancer"}, "reparto: put balancer first", 2},
		{[]string{"worker", "--id", "one"}, "run reparto-worker", 2},
	} {
		got, code := runAs(t, append([]string{"reparto"}, c.line...)...)
		if !strings.Contains(got, c.has) || code != c.code {
			t.Errorf("reparto %q ends with %d, want %d and %q in:\n%s", c.line, code, c.code, c.has, got)
		}
	}
}
