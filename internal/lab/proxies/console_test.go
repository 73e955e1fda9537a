package proxies

import (
	"bufio"
	"context"
	"crypto/tls"
	"fmt"
	"html"
	"io"
	"net"
	"net/http"
	"net/http/cookiejar"
	"net/url"
	"regexp"
	"strings"
	"sync"
	"testing"

	"google.golang.org/grpc/credentials"

	"reparto/client"
	"reparto/internal/api/auth"
	"reparto/internal/host/secure"
	"reparto/internal/host/secure/securetest"
	"reparto/internal/server"
	"reparto/internal/test/testkit"
	"reparto/internal/test/testkit/servers"
)

// operator is a browser without a script. It reaches the consoles of two balancers on one database through the shipped
// Nginx, with TLS on both sides. The requests go to the balancers in turn.
type operator struct {
	t             *testing.T
	origin, token string
	browser       *http.Client
	client        *client.Client
}

func startConsoles(t *testing.T) *operator {
	t.Helper()
	testkit.Program(t, "nginx")
	dir, ca := t.TempDir(), securetest.NewCA("ours")
	cert, key := ca.Issue(securetest.Leaf{Name: "balancer", DNS: []string{"balancer.example"}}).Write(dir, "balancer")
	token, hash := auth.NewToken()
	const rights = "principals: [{name: ops, tokens: [%s], administer: true, submit: ['*']}]"
	principals := securetest.Write(dir, "auth.yaml", fmt.Appendf(nil, rights, hash))
	database := servers.SharedPostgres(t).Database(t)
	var balancers []string
	for _, node := range []string{"a", "b"} {
		secured, err := secure.Open(t.Context(), secure.Options{Cert: cert, Key: key}, nil)
		if err != nil {
			t.Fatal(err)
		}
		balancers = append(balancers, startBalancerWith(t, server.Options{
			Store: database, Cluster: server.Cluster{Node: node}, Auth: principals, TLS: secured,
			HTTP: server.HTTP{Address: "127.0.0.1:0", TLS: true},
		}))
	}
	cert, key = ca.Issue(securetest.Leaf{Name: "proxy", DNS: []string{"localhost"}}).Write(dir, "proxy")
	p := startConfigured(t, "nginx", balancers[0], balancers[1], speakTLS(shipped(t, "nginx", sharedStore)),
		"/etc/nginx/reparto.pem", cert, "/etc/nginx/reparto.key", key,
		"/etc/nginx/ca.pem", securetest.Write(dir, "ca.pem", ca.PEM), "        random;\n", "")

	_, port, _ := net.SplitHostPort(p.web)
	jar, _ := cookiejar.New(nil) // it never fails
	transport := &http.Transport{TLSClientConfig: &tls.Config{RootCAs: ca.Pool()}, ForceAttemptHTTP2: true}
	t.Cleanup(transport.CloseIdleConnections)
	trust := credentials.NewClientTLSFromCert(ca.Pool(), "localhost")
	return &operator{
		t: t, origin: "https://localhost:" + port, token: token,
		browser: &http.Client{Jar: jar, Transport: transport, Timeout: testkit.Patience},
		client:  dialSDK(t, p.address, client.WithTransportCredentials(trust), client.WithToken(token)),
	}
}

// newRequest returns the request for a page, or for a form if that is not nil.
func (o *operator) newRequest(ctx context.Context, path string, form url.Values) *http.Request {
	req, _ := http.NewRequestWithContext(ctx, http.MethodGet, o.origin+"/console/"+path, nil) // the paths are valid
	if form != nil {
		req, _ = http.NewRequestWithContext(ctx, http.MethodPost, req.URL.String(), strings.NewReader(form.Encode()))
		req.Header.Set("Content-Type", "application/x-www-form-urlencoded")
		req.Header.Set("Origin", o.origin)
	}
	return req
}

// wants loads a page or sends a form, and returns the page that follows. That must have a text.
func (o *operator) wants(text, path string, form url.Values) string {
	o.t.Helper()
	resp, err := o.browser.Do(o.newRequest(o.t.Context(), path, form))
	if err != nil {
		o.t.Fatal(err)
	}
	defer resp.Body.Close()
	page, err := io.ReadAll(resp.Body)
	if err != nil || !strings.Contains(string(page), text) {
		o.t.Fatalf("%s lacks %q: %v: %s", path, text, err, page)
	}
	return string(page)
}

func (o *operator) signIn() {
	o.t.Helper()
	o.wants("Signed in as", "signin", url.Values{"token": {o.token}, "back": {"/console/tasks"}})
}

var hiddenField = regexp.MustCompile(`<input type="hidden" name="([^"]*)" value="([^"]*)">`)

// doubleClick sends a form of a page twice at once. Both clicks must lead to one page, with a notice.
func (o *operator) doubleClick(path, action, notice string, typed url.Values) {
	o.t.Helper()
	begin := `action="/console/` + action + `"`
	_, markup, _ := strings.Cut(o.wants(begin, path, nil), begin)
	markup, _, _ = strings.Cut(markup, "</form>")
	for _, field := range hiddenField.FindAllStringSubmatch(markup, -1) {
		typed.Add(field[1], html.UnescapeString(field[2]))
	}
	stays := *o.browser
	stays.CheckRedirect = func(*http.Request, []*http.Request) error { return http.ErrUseLastResponse }
	var answers [2]http.Header
	var clicks sync.WaitGroup
	for i := range answers {
		clicks.Go(func() {
			resp, err := stays.Do(o.newRequest(o.t.Context(), action, typed))
			if err != nil {
				o.t.Error(err)
				return
			}
			answers[i] = resp.Header
			resp.Body.Close()
		})
	}
	clicks.Wait()
	for _, name := range []string{"Location", "Set-Cookie"} {
		if first, second := answers[0].Get(name), answers[1].Get(name); first == "" || first != second {
			o.t.Fatalf("the clicks on %s get the headers %s: %q and %q", action, name, first, second)
		}
	}
	o.wants(notice, strings.TrimPrefix(answers[0].Get("Location"), "/console/"), nil)
}

func TestConsole_TwoBalancersBehindNginxAndTLS_ActAsOne(t *testing.T) {
	testkit.Long(t)
	t.Parallel()
	o := startConsoles(t)
	o.wants("Paste the token", "tasks", nil)
	o.signIn()
	for _, step := range []func(*operator){doubleClicksCountOnce, rowSelectsItsGroup, pageIsLive, signOutCountsAtBoth} {
		step(o)
	}
}

func (o *operator) ask(id string) {
	o.t.Helper()
	question := client.DurableTask{ID: id, Function: "pay", Manual: true}
	if _, err := o.client.Enqueue(o.t.Context(), question); err != nil {
		o.t.Fatal(err)
	}
}

func doubleClicksCountOnce(o *operator) {
	o.ask("q")
	o.doubleClick("tasks/q", "tasks/q/answer", "You have rejected the task q.", url.Values{"do": {"reject"}})
	o.doubleClick("tasks/q", "tasks/q/retry", "You have retried the task q.", url.Values{})
	o.doubleClick("tasks/q", "tasks/q/cancel", "You have cancelled the task q.", url.Values{})
	o.doubleClick("bulk?do=delete&id=q", "bulk", "Tasks deleted: 1.", url.Values{})
	o.doubleClick("limits?name=f", "limits", "You have set the limits", url.Values{"rate": {"5/s"}})
	o.doubleClick("try", "try", "reparto get --balancer", url.Values{"function": {"f"}})
	if page := o.wants("</table>", "tasks?function=f", nil); strings.Count(page, `name="task"`) != 1 {
		o.t.Errorf("the form has not enqueued one task: %s", page)
	}
}

func rowSelectsItsGroup(o *operator) {
	for i, message := range []string{"order 1", "order 10", "order 1", "Busy"} {
		id := fmt.Sprint("r", i)
		o.ask(id)
		o.wants("You have rejected", "tasks/"+id+"/answer", url.Values{"do": {"reject"}, "answer": {message}})
	}
	o.wants("<bdi>Busy</bdi>", "find?q=busy", nil)
	page := o.wants("order 10", "failures", nil)
	deletion := regexp.MustCompile(`href="/console/(bulk\?do=delete[^"]*error_group[^"]*)"`).FindStringSubmatch(page)
	if deletion == nil {
		o.t.Fatalf("no message has a button: %s", page)
	}
	o.doubleClick(html.UnescapeString(deletion[1]), "bulk", "Tasks deleted: 2.", url.Values{})
	page = o.wants("curl "+o.origin+"/v1/tasks/r1", "tasks/r1", nil)
	if !strings.Contains(page, "--tls r1") || strings.Contains(page, "-plaintext") {
		o.t.Errorf("the commands lack TLS: %s", page)
	}
}

func pageIsLive(o *operator) {
	req := o.newRequest(o.t.Context(), "functions", nil)
	req.Header.Set("Accept", "text/event-stream")
	resp, err := o.browser.Do(req)
	if err != nil {
		o.t.Fatal(err)
	}
	defer resp.Body.Close()
	for lines := bufio.NewScanner(resp.Body); lines.Scan(); {
		if strings.Contains(lines.Text(), `"all":true`) {
			return
		}
	}
	o.t.Error("the stream has ended without an event")
}

func signOutCountsAtBoth(o *operator) {
	address, _ := url.Parse(o.origin + "/console/")
	before := o.browser.Jar.Cookies(address)
	if len(before) != 1 || !strings.HasPrefix(before[0].Name, "__Host-") {
		o.t.Errorf("the browser has the cookies %v", before)
	}
	o.wants("Paste the token", "signout", url.Values{})
	o.browser.Jar.SetCookies(address, before)
	for range 2 {
		o.wants("your session had ended", "tasks/r1/retry", url.Values{})
	}
}
