package e2e

import (
	"os"
	"os/exec"
	"path/filepath"
	"regexp"
	"slices"
	"strings"
	"syscall"
	"testing"

	"reparto/internal/test/testkit"
)

// TestManual_Commands_PrintWhatThePageShows follows the README, the tutorial and some guides, up to
// a section "Details". internal/lab/manual runs the code of the guides.
//
// Each line of a block of "sh" is a command that must succeed. In a block of "console", a
// command begins with "$ " and is followed by its output, in which … stands for any text.
// The README's block of "bash" is pasted as a whole, by the test in readme_test.go.
func TestManual_Commands_PrintWhatThePageShows(t *testing.T) {
	testkit.Long(t)
	t.Parallel()
	pages := []string{
		"README.md", "docs/start/tutorial.md", "docs/guides/grpc.md", "docs/guides/text-protocol.md", "docs/guides/job-dependencies.md",
	}
	for _, page := range testkit.Scale(pages[:1], pages[1:]) {
		t.Run(filepath.Base(page), func(t *testing.T) {
			steps := stepsOf(t, page)
			countsTextClients := slices.ContainsFunc(steps, func(s pageStep) bool { return s.command == "reparto legacy" })
			if countsTextClients {
				testkit.Program(t, "nc")
			}
			term := newTerminal(t)
			for _, s := range steps {
				term.enter(s)
			}
			if term.compared == 0 {
				t.Error("no output was compared")
			}
		})
	}
}

// notEntered are the commands that the test leaves out.
var notEntered = []string{
	"go test ./...", // it runs this test
	// newTerminal does the work of these.
	"make build CGO_ENABLED=$(go env CGO_ENABLED)", "export PATH=$PWD/bin:$PATH", `cd "$(mktemp -d)"`,
}

// pageStep is a command of a page, and the output that the page shows for it.
type pageStep struct {
	command string
	output  []string
}

func stepsOf(t *testing.T, page string) (steps []pageStep) {
	text, err := os.ReadFile(filepath.Join("..", "..", "..", page))
	if err != nil {
		t.Fatal(err)
	}
	path, _, _ := strings.Cut(string(text), "\n## Details\n")
	for _, block := range regexp.MustCompile("(?s)```(\\w*)\n(.*?)\n```").FindAllStringSubmatch(path, -1) {
		kind, body := block[1], strings.ReplaceAll(block[2], "\\\n", "")
		if slices.Contains([]string{"bash", "go", "js", "python", "text", "ts"}, kind) {
			continue
		}
		if kind != "sh" && (kind != "console" || !strings.HasPrefix(body, "$ ")) {
			t.Fatalf("this block is neither sh, nor console with a command at its start:\n%s", block[0])
		}
		for line := range strings.SplitSeq(body, "\n") {
			if command, ok := strings.CutPrefix(line, "$ "); ok || kind == "sh" {
				steps = append(steps, pageStep{command: command})
			} else {
				last := &steps[len(steps)-1]
				last.output = append(last.output, line)
			}
		}
	}
	return steps
}

// terminal runs commands in an empty directory, with addresses that no other program has.
// It does a shell's job control itself, so that it can wait until a job is ready or has ended.
type terminal struct {
	t         *testing.T
	dir       string
	env       []string
	addresses *strings.Replacer // from those of the page to the real ones
	workers   []*testkit.Process
	balancer  *testkit.Process
	compared  int // commands whose output was compared
}

// installed returns a directory that has the programs under the names of the manual alone.
func installed(t *testing.T) string {
	dir := t.TempDir()
	for name, program := range map[string]string{
		"reparto": "client", "reparto-balancer": "balancer", "reparto-worker": "worker", "reparto-demo": "demo",
	} {
		if err := os.Symlink(binaries.Path(t, program), filepath.Join(dir, name)); err != nil {
			t.Fatal(err)
		}
	}
	return dir
}

func newTerminal(t *testing.T) *terminal {
	return &terminal{t: t, dir: t.TempDir(), addresses: strings.NewReplacer(), env: []string{
		"PATH=" + installed(t) + string(os.PathListSeparator) + os.Getenv("PATH"),
		// Unlike a port, a socket in the directory can't be taken while the balancer restarts.
		"REPARTO_GRPC=unix:grpc.sock", "REPARTO_BALANCER=unix:grpc.sock",
		"REPARTO_HTTP=127.0.0.1:0", "REPARTO_LEGACY_CLIENTS=127.0.0.1:0", "REPARTO_LEGACY_WORKERS=127.0.0.1:0",
		"REPARTO_LEGACY_REPORT_INTERVAL=10ms",
		"REPARTO_CONNECT_TIMEOUT=" + testkit.Patience.String(),
	}}
}

func (term *terminal) enter(s pageStep) {
	job, background := strings.CutSuffix(s.command, " &")
	switch {
	case slices.Contains(notEntered, s.command):
	case s.command == "go run ./cmd/demo":
		term.startDemo()
	case s.command == "kill -9 %reparto-balancer; wait %reparto-balancer":
		term.balancer.Kill()
	case s.command == "kill $(jobs -p)":
		term.stopJobs()
	case strings.HasPrefix(s.command, "python3 "):
		term.startTextWorker(job)
	case s.command == "reparto legacy":
		testkit.Eventually(term.t, "the last tasks are reported", func() bool {
			p := term.start(term.t, s.command)
			return p.Exit() == 0 && p.Count(` (worker +\S+ +1|client +\S+ +0) +2 `) == 2
		})
		term.compare(s)
	case background:
		term.startJob(job)
	default:
		term.compare(s)
	}
}

func (term *terminal) start(t *testing.T, command string) *testkit.Process {
	cmd := exec.Command("sh", "-c", term.addresses.Replace(command))
	cmd.Dir, cmd.Env = term.dir, term.env
	return testkit.Start(t, cmd)
}

// startDemo starts the demo on free ports.
func (term *terminal) startDemo() {
	p := term.start(term.t, "exec reparto-demo --grpc 127.0.0.1:0 --http 127.0.0.1:0 --legacy-clients 127.0.0.1:0 --legacy-workers 127.0.0.1:0")
	p.WaitLine(`Ctrl-C`)
	term.addresses = strings.NewReplacer("localhost:8080", p.WaitLine(`http://(\S+) for curl`)[1])
}

// startJob starts a balancer or a worker, and waits until it serves. For that it reads the
// log, which the page sends to a file.
func (term *terminal) startJob(command string) {
	p := term.start(term.t, "exec "+regexp.MustCompile(` 2>>?\S+\.log$`).ReplaceAllString(command, ""))
	if strings.HasPrefix(command, "reparto-balancer") {
		term.balancer = p
		p.WaitLine(`listening for gRPC`)
		term.addresses = strings.NewReplacer("localhost 8888", "127.0.0.1 "+p.WaitLine(`listening for clients.*address=\S+:(\d+)`)[1],
			"localhost:8889", p.WaitLine(`listening for workers.*address=(\S+)`)[1], "localhost:9090", "unix:grpc.sock")
	} else {
		term.workers = append(term.workers, p)
		p.WaitLine(`msg=registered`)
	}
}

// startTextWorker starts a program of the repository, which ends with its connection.
func (term *terminal) startTextWorker(command string) {
	testkit.Program(term.t, "python3")
	root, err := filepath.Abs("../../..")
	if err != nil {
		term.t.Fatal(err)
	}
	term.start(term.t, "cd '"+root+"' && exec "+command)
	term.balancer.WaitLine(`worker registered`)
}

// stopJobs stops the balancer last, so that it acknowledges the workers' last results.
func (term *terminal) stopJobs() {
	for _, p := range append(term.workers, term.balancer) {
		p.Signal(syscall.SIGTERM)
		if code := p.Exit(); code != 0 {
			term.t.Errorf("%s: exit code %d", p.Cmd, code)
		}
	}
}

// compare runs a command to its end. The page must show all of its standard output, and may
// show lines of its standard error, which has further notices on a slow machine.
func (term *terminal) compare(s pageStep) {
	term.t.Run(s.command, func(t *testing.T) {
		if tool := regexp.MustCompile(`\b(curl|grpcurl|nc) `).FindStringSubmatch(s.command); tool != nil {
			testkit.Program(t, tool[1])
		}
		p := term.start(t, s.command)
		code := p.Exit()
		term.compared++
		fails := slices.ContainsFunc(s.output, func(line string) bool {
			return strings.HasPrefix(line, "ERROR: ") || strings.HasPrefix(line, "reparto wait: ") || strings.Contains(line, ", such as line ")
		})
		if fails && code != 1 || !fails && code != 0 {
			t.Errorf("exit code %d", code)
		}
		stdout := slices.Collect(strings.Lines(p.Stdout()))
		for _, line := range s.output {
			pattern := linePattern(line)
			if len(stdout) > 0 && regexp.MustCompile(pattern).MatchString(stdout[0]) {
				stdout = stdout[1:]
			} else if p.Count(pattern) == 0 || regexp.MustCompile("(?m)"+pattern).MatchString(p.Stdout()) {
				t.Fatalf("the page shows %q, which the command does not print there", line)
			}
		}
		if len(stdout) > 0 {
			t.Errorf("the page lacks %q", stdout)
		}
	})
}

// linePattern returns a regular expression for a line of a page. Columns may have any width.
func linePattern(line string) string {
	words := strings.Fields(strings.ReplaceAll(regexp.QuoteMeta(line), "…", ".+"))
	return `^ *` + strings.Join(words, " +") + `\s*$`
}
