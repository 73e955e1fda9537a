//go:build linux

package recipes

import (
	"os"
	"os/exec"
	"path/filepath"
	"regexp"
	"strings"
	"syscall"
	"testing"

	"reparto/internal/test/testkit"
)

var binaries = testkit.Binaries{Programs: []string{"balancer", "client", "outbox", "worker"}}

func TestMain(m *testing.M) {
	defer binaries.Remove()
	m.Run()
}

// shell imitates an operator's terminal: an empty working directory, Reparto's programs on the PATH, and environment
// variables that select free ports.
type shell struct {
	*testing.T
	dir string
	bin string // the first directory of the PATH
	env []string
}

func newShell(t *testing.T) *shell {
	testkit.Program(t, "jq")
	bin, address := t.TempDir(), testkit.FreePort(t)
	s := &shell{T: t, dir: t.TempDir(), bin: bin, env: []string{
		"PATH=" + bin + ":" + os.Getenv("PATH"), "REPARTO_GRPC=" + address, "REPARTO_BALANCER=" + address,
		"REPARTO_HTTP=127.0.0.1:0", "REPARTO_LEGACY_CLIENTS=127.0.0.1:0", "REPARTO_LEGACY_WORKERS=127.0.0.1:0",
		"REPARTO_CONNECT_TIMEOUT=" + testkit.Patience.String(),
	}}
	for _, program := range binaries.Programs {
		name := strings.TrimSuffix("reparto-"+program, "-client")
		s.check(os.Symlink(binaries.Path(t, program), filepath.Join(bin, name)))
	}
	return s
}

func (s *shell) check(err error) {
	s.Helper()
	if err != nil {
		s.Fatal(err)
	}
}

var code = regexp.MustCompile("(?s)```\\w*\n(.*?)```|`([^`\n]+)`")

// recipe returns a command or other code from a page of the manual: the first code block or inline code that contains
// `text`. If `page` has the form "PAGE#Heading", the search covers only that section, up to the next heading.
func (s *shell) recipe(page, text string) string {
	s.Helper()
	file, heading, _ := strings.Cut(page, "#")
	content, err := os.ReadFile("../../../docs/" + file)
	s.check(err)
	section := string(content)
	if heading != "" {
		_, section, _ = strings.Cut(section, "# "+heading+"\n")
		section, _, _ = strings.Cut(section, "\n##")
	}
	for _, found := range code.FindAllStringSubmatch(section, -1) {
		commands := strings.TrimSpace(found[1] + found[2])
		if strings.Contains(commands, text) {
			return commands
		}
	}
	s.Fatalf("%s has no code with %q", page, text)
	return ""
}

func (s *shell) start(script string) *testkit.Process {
	cmd := exec.Command("bash", "-e", "-o", "pipefail", "-c", script)
	cmd.Dir, cmd.Env = s.dir, s.env
	return testkit.Start(s.T, cmd)
}

// run runs a script, and returns its output with one space between the words. It fails the test if a command fails.
func (s *shell) run(script string) string {
	s.Helper()
	p := s.start(script)
	if p.Exit() != 0 {
		s.Fatalf("%s\nhas failed: %s", script, p.Output())
	}
	return strings.Join(strings.Fields(p.Stdout()), " ")
}

func (s *shell) want(script, want string) {
	s.Helper()
	got := s.run(script)
	if got != want {
		s.Fatalf("%s\nprints %q; want %q", script, got, want)
	}
}

func (s *shell) await(script, want string) {
	s.Helper()
	testkit.Eventually(s, script+" prints "+want, func() bool { return s.run(script) == want })
}

// serve starts a script whose last command is a balancer, and returns once the balancer listens.
func (s *shell) serve(script string) *testkit.Process {
	s.Helper()
	p := s.start(strings.Replace(script, "reparto-balancer", "exec reparto-balancer", 1))
	p.WaitLine("listening for gRPC")
	return p
}

func (s *shell) stop(p *testkit.Process) {
	s.Helper()
	p.Signal(syscall.SIGTERM)
	if p.Exit() != 0 {
		s.Fatal(p.Output())
	}
}

const listIDs = "reparto list --limit 0 --output json | jq -r .task_id | sort"

// fill creates sample data: a successful task, a failed task, a queued task, a schedule, a paused function and a
// concurrency limit.
func (s *shell) fill() {
	s.Helper()
	s.run(`reparto enqueue --manual --id order-7 ask question; reparto answer order-7 yes
		reparto enqueue --manual --id refused ask favour; reparto answer refused --fail REJECTED no
		reparto pause sum; reparto enqueue --id waiting sum 1,2
		reparto functions limits sum --max-running 7
		reparto schedule put nightly --cron @daily --function report --paused`)
}

// wantFilled checks that the balancer has exactly the sample data from s.fill, and that the queued task can still run.
func (s *shell) wantFilled() {
	s.Helper()
	s.want(listIDs, "order-7 refused waiting")
	s.want("reparto wait order-7", "yes")
	s.want("reparto get --output json refused | jq -r '.failure.reason, (.payload | @base64d)'", "REJECTED favour")
	s.want("reparto functions limits sum", "max-running 7")
	s.run("reparto schedule get nightly; reparto explain waiting | grep paused; reparto resume sum")
	worker := s.start("exec reparto-worker")
	s.want("reparto wait waiting", "3")
	s.stop(worker)
}
