package balancer

import (
	"bytes"
	"context"
	"crypto/tls"
	"encoding/json"
	"net"
	"net/http"
	"net/netip"
	"strings"
	"testing"

	"reparto/internal/cli"
	"reparto/internal/host/secure"
	"reparto/internal/host/secure/securetest"
	"reparto/internal/test/testkit"
)

// onFreePorts returns a command line that opens all ports on loopback, followed by args.
func onFreePorts(args ...string) []string {
	return append([]string{
		"--store=memory:", "--grpc=127.0.0.1:0", "--http=127.0.0.1:0",
		"--legacy-clients=127.0.0.1:0", "--legacy-workers=127.0.0.1:0",
	}, args...)
}

func TestBalancer_PortInUse_NamesItsFlag(t *testing.T) {
	taken, err := net.Listen("tcp", "127.0.0.1:0")
	if err != nil {
		t.Fatal(err)
	}
	defer func() { _ = taken.Close() }()
	address, free := taken.Addr().String(), testkit.FreePort(t)
	for want, args := range map[string][]string{
		"--grpc another address":                {"--grpc", address},
		"--http another address":                {"--http", address},
		"--legacy-clients another address":      {"--legacy-clients", address},
		"--legacy-workers another address":      {"--legacy-workers", address},
		"--grpc and --http different addresses": {"--grpc", free, "--http", free},
	} {
		var out bytes.Buffer
		code := run(t.Context(), onFreePorts(args...), strings.NewReader(""), &out, &out)
		isOneLine := strings.Count(out.String(), "\n") == 1
		if code != cli.NoConnection || !isOneLine || !strings.HasSuffix(out.String(), ": give "+want+"\n") {
			t.Errorf("%q: exit code %d, %q; want one line with %q", args, code, &out, want)
		}
	}
}

// consoleLog is a log in JSON that passes on the console's URL.
type consoleLog chan string

func (l consoleLog) Write(line []byte) (int, error) {
	var fields struct{ Console string }
	err := json.Unmarshal(line, &fields)
	if fields.Console != "" {
		l <- fields.Console
	}
	return len(line), err
}

func TestBalancer_LoggedConsoleURL_OpensTheConsole(t *testing.T) {
	ca := securetest.NewCA("ca")
	cert, key := ca.Issue(securetest.Leaf{DNS: []string{"localhost"}}).Write(t.TempDir(), "balancer")
	for prefix, args := range map[string][]string{
		"http://127.0.0.1:":  {"--tls-cert", cert, "--tls-key", key},
		"https://localhost:": {"--tls-cert", cert, "--tls-key", key, "--http-tls"},
	} {
		log := make(consoleLog, 1)
		stop := testkit.Background(t, func(ctx context.Context) error {
			run(ctx, onFreePorts(append(args, "--log=json")...), strings.NewReader(""), log, log)
			return nil
		})
		url := testkit.Receive(t, "the console's URL", log)
		request, err := http.NewRequestWithContext(t.Context(), http.MethodGet, url, http.NoBody)
		if err != nil {
			t.Fatal(err)
		}
		trusting := &tls.Config{RootCAs: ca.Pool(), MinVersion: tls.VersionTLS13}
		browser := &http.Transport{TLSClientConfig: trusting, DisableKeepAlives: true}
		page, err := browser.RoundTrip(request)
		if err != nil {
			t.Fatal(err)
		}
		_ = page.Body.Close()
		if page.StatusCode != http.StatusOK || !strings.HasPrefix(url, prefix) {
			t.Errorf("%s answers %s; want 200 from %s…", url, page.Status, prefix)
		}
		if err := stop(); err != nil {
			t.Error(err)
		}
	}
}

func TestConsoleURL_EachKindOfPort_HasAHostThatABrowserAccepts(t *testing.T) {
	const name, auth = "balancer.example", "--auth=auth.yaml"
	for _, c := range []struct {
		bound     string
		certified []string // the certificate's names; nil: no TLS
		flags     []string
		want      string
	}{
		{"0.0.0.0:80", nil, nil, "http://localhost:80"},
		{"[::]:80", nil, nil, "http://localhost:80"},
		{"[::1]:80", nil, nil, "http://[::1]:80"},
		{"192.0.2.1:80", nil, nil, "http://192.0.2.1:80"},
		{"[::]:80", []string{name, "localhost"}, []string{auth}, "https://localhost:80"},
		{"[::]:80", []string{"*.example", name}, []string{auth}, "https://balancer.example:80"},
		{"[::]:80", []string{name}, []string{"--http-host=" + name}, "https://balancer.example:80"},
		{"[::]:80", []string{name}, nil, "https://localhost:80"}, // the port would refuse the name
		{"127.0.0.1:80", []string{name}, []string{auth}, "https://127.0.0.1:80"},
		{"192.0.2.1:80", []string{"*.b.example"}, []string{auth, "--http=a.b.example:80"}, "https://a.b.example:80"},
	} {
		cmd, o := newSettings()
		err := cmd.ParseFlags(c.flags)
		if err == nil && c.certified != nil {
			o.HTTP.TLS = true
			o.tls.Cert, o.tls.Key = securetest.NewCA("ca").Issue(securetest.Leaf{DNS: c.certified}).Write(t.TempDir(), "b")
			o.TLS, err = secure.Open(t.Context(), o.tls, nil)
		}
		if err != nil {
			t.Fatal(err)
		}
		got := o.consoleURL(net.TCPAddrFromAddrPort(netip.MustParseAddrPort(c.bound)))
		if got != c.want+"/console/" {
			t.Errorf("%+v: got %s", c, got)
		}
	}
}

func TestAddressTable_NoHTTPPortForABrowser_NamesNoConsole(t *testing.T) {
	_, o := newSettings()
	grpc := &net.UnixAddr{Net: "unix", Name: "/run/grpc"}
	const head = "The balancer listens on:\n  gRPC          unix:/run/grpc\n"
	for want, ports := range map[string]cli.Ports{
		head + "\n": {GRPC: grpc},
		head + "  HTTP          unix:/run/http\n\n": {GRPC: grpc, HTTP: &net.UnixAddr{Net: "unix", Name: "/run/http"}},
	} {
		if got := o.addressTable(ports); got != want {
			t.Errorf("got %q, want %q", got, want)
		}
	}
}
