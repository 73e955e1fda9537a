package e2e

import (
	"fmt"
	"io"
	"net"
	"net/http"
	"net/http/cookiejar"
	"net/url"
	"os"
	"path/filepath"
	"regexp"
	"strings"
	"testing"

	"reparto/internal/api/auth"
	"reparto/internal/cli"
	"reparto/internal/test/testkit"
	"reparto/internal/test/testkit/servers"
)

// says runs the client, and checks its exit code and that both its outputs match each pattern.
func (b *balancer) says(command string, code int, patterns ...string) {
	b.t.Helper()
	p := start(b.t, "client", append(strings.Fields(command), "--balancer", b.grpc)...)
	if got := p.Exit(); got != code {
		b.t.Errorf("client %s: exit code %d, want %d: %s", command, got, code, p.Output())
	}
	for _, pattern := range patterns {
		if !regexp.MustCompile(`(?m)` + pattern).MatchString(p.Output()) {
			b.t.Errorf("client %s lacks %s: %s", command, pattern, p.Output())
		}
	}
}

func TestCluster_Views_SpeakForOneBalancerOrAll(t *testing.T) {
	testkit.Long(t)
	t.Parallel()
	a, b := pair(t)
	startWorker(t, b, "only-b")
	a.client("enqueue", "--id", "stranded", "--key", "k", "sum", "1,2")
	b.says("explain stranded", cli.OK, `Balancer a holds the task`, `Workers at b offer the function`)
	b.says("doctor --idle 0", cli.OK, `0 at a, 1 at b`)

	watch := start(t, "client", "watch", "--balancer", b.grpc, "--after", "1")
	watch.WaitLine(`stranded QUEUED`)
	startWorker(t, a, "both", "--balancer", b.grpc)
	watch.WaitLine(`stranded SUCCEEDED: 3`)
	testkit.Eventually(t, "the worker is at b too", func() bool { return b.worker("both") != nil })

	a.client("enqueue", "--key", "k", "none", "x")
	b.client("enqueue", "--key", "k", "none", "x", "y")
	text, err := net.Dial("tcp", b.clients)
	if err != nil {
		t.Fatal(err)
	}
	defer text.Close()
	a.says("workers", cli.OK, `^both +127`, `^This is balancer a alone; --cluster adds b\.$`)
	a.says("workers --output json", cli.OK, `\A\{"worker_id":"both".*\}\z`)
	a.says("workers --cluster", cli.OK, `^both +a .*\nboth +b .*\nonly-b +b `)
	a.says("functions keys none", cli.OK, `^k +- +open +1 `, `balancer a alone`)
	a.says("functions keys none --cluster", cli.OK, `^k +- +open +3 `)
	a.says("top --once --cluster", cli.OK, `^3 queued.* in the cluster; 3 workers`, `^only-b +b `)
	testkit.Eventually(t, "a lists b's text client", func() bool { return strings.Contains(a.client("legacy", "--cluster"), b.clients) })

	a.says("drain only-b", cli.OK)
	a.says("drain both", cli.OK)
	testkit.Eventually(t, "both workers have left b", func() bool { return b.worker("only-b") == nil && b.worker("both") == nil })
	a.says("drain nobody", cli.Failed, `no worker of that id`)
}

func TestCluster_BalancerHangs_ViewsAndDrainNameIt(t *testing.T) {
	testkit.Long(t)
	t.Parallel()
	database := servers.SharedPostgres(t).Database(t)
	a, b := startNode(t, database, "a", "--lease", "1m"), startNode(t, database, "b", "--lease", "1m")
	startWorker(t, a, "w")
	testkit.Eventually(t, "a knows b", func() bool { return strings.Contains(a.client("nodes"), b.grpc) })
	b.Signal(testkit.SIGSTOP)
	workers := start(t, "client", "workers", "--cluster", "--balancer", a.grpc)
	a.says("drain w", cli.Failed, `drained at a only; no answer came from b`)
	workers.WaitLine(`did not answer: b\.`)
}

// behindOneProxy marks requests as a proxy before all balancers does. The name of the cookie has that proxy's port.
type behindOneProxy struct{ *http.Transport }

func (p behindOneProxy) RoundTrip(r *http.Request) (*http.Response, error) {
	r = r.Clone(r.Context())
	r.Header.Set("X-Forwarded-Host", "localhost:8000")
	return p.Transport.RoundTrip(r)
}

func TestCluster_Console_HasOneSessionAndOnePictureAtAllBalancers(t *testing.T) {
	testkit.Long(t)
	t.Parallel()
	token, hash := auth.NewToken()
	dir, database := t.TempDir(), servers.SharedPostgres(t).Database(t)
	for name, content := range map[string]string{"auth.yaml": fmt.Sprintf("principals: [{name: ops, tokens: [%s], administer: true, submit: ['*']}]", hash), "token": token} {
		if err := os.WriteFile(filepath.Join(dir, name), []byte(content), 0o600); err != nil {
			t.Fatal(err)
		}
	}
	var consoles []string
	for _, name := range []string{"a", "b"} {
		b := startNode(t, database, name, "--http", "127.0.0.1:0", "--auth", filepath.Join(dir, "auth.yaml"))
		consoles = append(consoles, "http://"+b.WaitLine(`listening for HTTP.*address=(\S+)`)[1]+"/console/")
		b.client("enqueue", "--token-file", filepath.Join(dir, "token"), "f", "x")
	}
	jar, err := cookiejar.New(nil) // cookies belong to a host, whatever the port
	if err != nil {
		t.Fatal(err)
	}
	browser := &http.Client{Jar: jar, Transport: behindOneProxy{&http.Transport{}}}
	defer browser.CloseIdleConnections()
	read := func(resp *http.Response, err error) string {
		t.Helper()
		if err != nil {
			t.Fatal(err)
		}
		defer resp.Body.Close()
		body, err := io.ReadAll(resp.Body)
		if err != nil {
			t.Fatal(err)
		}
		return string(body)
	}
	read(browser.PostForm(consoles[0]+"signin", url.Values{"token": {token}}))
	for path, want := range map[string]string{
		"":                `Balancers a, b together.*"queued">2<`,
		"?scope=balancer": `Balancer b only.*"queued">1<`,
		"functions":       `"queued f">2<`,
		"function?name=f": `"Queued">2<`,
		"settings":        `Balancer b only`,
	} {
		if page := read(browser.Get(consoles[1] + path)); !regexp.MustCompile(`(?s)` + want).MatchString(page) {
			t.Errorf("/console/%s at b lacks %s: %s", path, want, page)
		}
	}
	site, err := url.Parse(consoles[0])
	if err != nil {
		t.Fatal(err)
	}
	cookies := jar.Cookies(site)
	read(browser.PostForm(consoles[1]+"signout", nil))
	jar.SetCookies(site, cookies)
	if page := read(browser.Get(consoles[0])); len(cookies) != 1 || !strings.Contains(page, `name="token"`) {
		t.Errorf("after the sign-out at b, a accepts the %d cookies: %s", len(cookies), page)
	}
}

func TestCluster_BalancerLosesTheDatabase_SaysThatItDoesNotKnow(t *testing.T) {
	testkit.Long(t)
	t.Parallel()
	a := startRemote(t, servers.SharedPostgres(t).Database(t), "a", "--lease", "3s")
	a.client("enqueue", "--id", "t", "sum", "1,2")
	watch, wait := start(t, "client", "watch", "--balancer", a.grpc, "--after", "1"), start(t, "client", "wait", "--balancer", a.grpc, "t")
	watch.WaitLine(`t QUEUED`)
	a.database.Set(servers.Cut)
	watch.WaitLine(`^still waiting: .*does not know`)
	wait.WaitLine(`^still waiting.*does not know`)
	a.says("get t", cli.NoConnection, `does not know`)
	a.says("retry t", cli.NoConnection, `does not know`)
	a.says("functions", cli.OK, `Balancer a has lost the store`)

	a.database.Set(servers.None)
	startWorker(t, a.balancer, "w")
	watch.WaitLine(`t SUCCEEDED`)
	if code := wait.Exit(); code != cli.OK {
		t.Errorf("wait: exit code %d", code)
	}
}
