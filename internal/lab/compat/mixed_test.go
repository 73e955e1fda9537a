//go:build unix

package compat

import (
	"bufio"
	"fmt"
	"net"
	"os"
	"regexp"
	"slices"
	"strings"
	"testing"
	"time"

	pb "reparto/gen/reparto/v1"
	"reparto/internal/test/testkit"
)

func TestPrograms_OfTheLastRelease_WorkWithTodaysBalancer(t *testing.T) {
	testkit.Long(t)
	t.Parallel()
	for name, use := range map[string]func(*pairing){
		"client": (*pairing).useClient, "worker": (*pairing).useWorker, "adapter": (*pairing).useAdapter,
	} {
		t.Run(name, func(t *testing.T) {
			t.Parallel()
			use(pair(t))
		})
	}
}

// pairing is today's balancer, and the programs of the last release.
type pairing struct {
	*balancer
	old   programs
	flags []string // of the balancer
}

func pair(t *testing.T) *pairing {
	p := &pairing{old: released(t), flags: []string{"--store", "file:" + t.TempDir(), "--claim-window", "1m"}}
	p.balancer = today(t).startBalancer(t, testkit.FreePort(t), p.flags...)
	return p
}

// crash kills the balancer and starts it again.
func (p *pairing) crash() {
	p.Kill()
	p.balancer = today(p.t).startBalancer(p.t, p.address, p.flags...)
}

// client runs a command line, whose exit code and output must be as given.
func (p *pairing) client(line string, code int, pattern string) {
	p.t.Helper()
	c := p.old.start(p.t, "client", slices.Insert(strings.Fields(line), 1, "--balancer", p.address)...)
	if got := c.Exit(); got != code || !regexp.MustCompile(pattern).MatchString(c.Output()) {
		p.t.Errorf("client %s: exit code %d and %q, want %d and %q", line, got, c.Output(), code, pattern)
	}
}

func (p *pairing) startWorker(functions ...string) *testkit.Process {
	args := []string{"--balancer", p.address, "--id", "w"}
	for _, f := range functions {
		args = append(args, "--exec", f)
	}
	return p.old.start(p.t, "worker", args...)
}

// useClient runs the usual commands.
func (p *pairing) useClient() {
	p.startWorker("copy=cat", "refuse=sh -c 'echo no paper >&2; exit 1'")
	for _, c := range []struct {
		line    string
		code    int
		pattern string
	}{
		{"submit copy one two", 0, `^one\ntwo$`},
		{"submit refuse x", 1, `no paper`},
		{"enqueue --id first --metadata colour=red --priority 2 copy hello", 0, `^first$`},
		{"enqueue --id first --metadata colour=red --priority 2 copy hello", 0, `(?m)^first$`},
		{"enqueue --id first copy other", 1, `in use for a task with other content`},
		{"wait first", 0, `^hello$`},
		{"get --output json first", 0, `"colour": ?"red"`},
		{"get --output json first", 0, `hello|aGVsbG8=`},
		{"get unknown", 1, `no such task`},
		{"enqueue --id later --delay 1h copy delayed", 0, `^later$`},
		{"explain later", 0, `later SCHEDULED`},
		{"list --state scheduled", 0, `(?m)^ID.*\nlater +copy +SCHEDULED.*$`},
		{"cancel later", 0, `later CANCELLED`},
		{"pause copy", 0, `copy`},
		{"retry later", 0, `later QUEUED`},
		{"functions", 0, `(?m)^copy +paused`},
		{"resume copy", 0, `copy`},
		{"wait later", 0, `^delayed$`},
		{"workers", 0, `(?m)^w `},
	} {
		p.client(c.line, c.code, c.pattern)
	}
}

// gatedFunction returns a value of --exec for the function "gated", whose tasks run until a file exists.
func gatedFunction(file string) string {
	return "gated=sh -c 'until [ -e " + file + " ]; do sleep 0.05; done; cat'"
}

// awaitRunning waits until the balancer has one worker, which runs so many tasks.
func (b *balancer) awaitRunning(tasks int) {
	b.t.Helper()
	testkit.Eventually(b.t, fmt.Sprint("the worker runs ", tasks, " tasks"), func() bool {
		all := must(b.admin().ListWorkers(b.t.Context(), &pb.ListWorkersRequest{}))(b.t).Workers
		return len(all) == 1 && len(all[0].Running) == tasks
	})
}

// useWorker cancels a running task, keeps one across a crash of the balancer, and drains.
func (p *pairing) useWorker() {
	gate := p.t.TempDir() + "/open"
	w := p.startWorker(gatedFunction(gate))
	p.client("enqueue --id cancelled gated x", 0, `^cancelled$`)
	p.awaitRunning(1)
	p.client("cancel cancelled", 0, `CANCELLED`)
	p.awaitRunning(0)

	p.client("enqueue --id kept gated result", 0, `^kept$`)
	p.awaitRunning(1)
	p.client("explain kept", 0, `RUNNING`)
	p.crash()
	p.awaitRunning(1)
	check(p.t, os.WriteFile(gate, nil, 0o600))
	if task := p.await("kept", succeeded); string(task.Result) != "result" || len(task.Attempts) != 1 {
		p.t.Errorf("the task has the result %q after the attempts %v", task.Result, task.Attempts)
	}
	stop(p.t, w)
}

// useAdapter passes a task from a text client through the balancer to a text worker.
func (p *pairing) useAdapter() {
	a := p.old.start(p.t, "adapter", "--balancer", p.address, "--legacy-clients", anyPort, "--legacy-workers", anyPort)
	worker := dialText(p.t, a.WaitLine(`listening for workers.*address=(\S+)`)[1])
	client := dialText(p.t, a.WaitLine(`listening for clients.*address=(\S+)`)[1])
	worker.send("REGISTER|old")
	worker.expect(`^ACK\|old$`)
	for _, result := range []string{"6", "ERROR: no paper"} {
		client.send("TASK|t1|1,2,3")
		worker.send("TASK_RESULT|" + worker.expect(`^ASSIGN_TASK\|([^|]+)\|1,2,3$`)[1] + "|" + result)
		client.expect(`^RESULT\|t1\|` + result + `$`)
	}
	stop(p.t, a)
	if peers := must(p.admin().ListTextPeers(p.t.Context(), &pb.ListTextPeersRequest{}))(p.t).TextPeers; len(peers) != 2 {
		p.t.Errorf("the adapter has reported the text peers %v, want two", peers)
	}
}

// textPeer is a connection that speaks the text protocol.
type textPeer struct {
	t     *testing.T
	conn  net.Conn
	lines *bufio.Reader
}

func dialText(t *testing.T, address string) textPeer {
	t.Helper()
	conn := must(net.Dial("tcp", address))(t)
	t.Cleanup(func() { conn.Close() })
	check(t, conn.SetDeadline(time.Now().Add(testkit.Patience)))
	return textPeer{t, conn, bufio.NewReader(conn)}
}

func (p textPeer) send(line string) {
	p.t.Helper()
	must(fmt.Fprintln(p.conn, line))(p.t)
}

// expect reads a line that must match the pattern, and returns the match and its groups.
func (p textPeer) expect(pattern string) []string {
	p.t.Helper()
	line := strings.TrimSpace(must(p.lines.ReadString('\n'))(p.t))
	groups := regexp.MustCompile(pattern).FindStringSubmatch(line)
	if groups == nil {
		p.t.Fatalf("the text peer reads %q, want %q", line, pattern)
	}
	return groups
}
