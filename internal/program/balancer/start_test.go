package balancer

import (
	"bytes"
	"context"
	"net"
	"regexp"
	"strings"
	"testing"

	"reparto/internal/cli"
	"reparto/internal/server"
	"reparto/internal/test/testkit"
)

// stopAfter is a buffer that calls stop once it contains line.
type stopAfter struct {
	bytes.Buffer
	line string
	stop func()
}

func (w *stopAfter) Write(p []byte) (int, error) {
	n, err := w.Buffer.Write(p)
	if strings.Contains(w.String(), w.line) {
		w.stop()
	}
	return n, err
}

// Each command line has a second fault, which shows only when a file is read or a port is
// opened. The first one is reported at once.
func TestBalancer_WrongFlags_AreFoundBeforeAnythingIsOpened(t *testing.T) {
	taken, err := net.Listen("tcp", ":0")
	if err != nil {
		t.Fatal(err)
	}
	defer taken.Close()
	_, port, _ := net.SplitHostPort(taken.Addr().String())
	noTLS, noFile := "--grpc=localhost:"+port, "--auth=nowhere.yaml"
	for _, c := range []struct {
		args []string
		want string
	}{
		{[]string{"--grpc=9090", "--tls-cert=nowhere.pem", "--tls-key=nowhere.pem"}, "--grpc: "},
		{[]string{"--http=8080", noTLS, noFile}, "--http: "},
		{[]string{"--http-metrics=all", noTLS, noFile}, "give monitor or open"},
		{[]string{"--legacy-clients=8888", noTLS, noFile}, "8888"},
		{[]string{"--legacy-function=a|b", noTLS, noFile}, "a|b"},
		{[]string{"--tls-cert=nowhere.pem", noTLS, noFile}, "--tls-cert needs --tls-key"},
		{[]string{"--legacy-tls", noTLS, noFile}, "need --tls-cert and --tls-key"},
		{[]string{"--store=nowhere", noTLS, noFile}, `store "nowhere"`},
		{[]string{"--grpc=0.0.0.0:" + port, noFile}, "without TLS"},
		{[]string{"--grpc=:" + port, noFile}, "without TLS"},
		{[]string{"--http=0.0.0.0:" + port, noFile}, "without TLS"},
		{[]string{"--blobs=file:nowhere", "--http=", noTLS, noFile}, "needs --http"},
		{[]string{"--blobs=file:nowhere", "--http=unix:nowhere", noTLS, noFile}, "needs --blobs-url"},
	} {
		var errs bytes.Buffer
		code := run(t.Context(), c.args, strings.NewReader(""), &errs, &errs)
		if code != cli.Usage || !strings.Contains(errs.String(), c.want) || strings.Count(errs.String(), "\n") != 1 {
			t.Errorf("%q: exit code %d, %q; want %q", c.args, code, errs.String(), c.want)
		}
	}
}

func TestBalancer_Start_LogsVersionStoreAuthAndAddresses(t *testing.T) {
	// It stands in for the default HTTP port, which other programs may take and release at any moment.
	taken, err := net.Listen("tcp", "127.0.0.1:0")
	if err != nil {
		t.Fatal(err)
	}
	defer taken.Close()
	for _, c := range []struct {
		name string
		args []string
		want string
	}{
		{
			"all ports",
			[]string{"--http", "127.0.0.1:0", "--legacy-clients", "127.0.0.1:0", "--legacy-workers", "127.0.0.1:0"},
			`version=\S+ store=memory: auth=none tls=false grpc=127\.0\.0\.1:\d+ http=127\.0\.0\.1:\d+ text-clients=127\.0\.0\.1:\d+ text-workers=127\.0\.0\.1:\d+ console=http://127\.0\.0\.1:\d+/console/\n`,
		},
		{
			"default HTTP port in use",
			[]string{"--legacy-clients", "", "--legacy-workers", ""},
			`version=\S+ store=memory: auth=none tls=false grpc=127\.0\.0\.1:\d+\n`,
		},
		{
			"gRPC alone",
			[]string{"--http", "", "--legacy-clients", "", "--legacy-workers", ""},
			`version=\S+ store=memory: auth=none tls=false grpc=127\.0\.0\.1:\d+\n`,
		},
	} {
		t.Run(c.name, func(t *testing.T) {
			ctx, stop := context.WithCancel(t.Context())
			defer stop()
			log := &stopAfter{line: "balancer started", stop: stop}
			args := append([]string{"--grpc", "127.0.0.1:0", "--store", "memory:"}, c.args...)
			command := newCommand()
			if err := command.Flag("http").Value.Set(taken.Addr().String()); err != nil { // still counts as the default
				t.Fatal(err)
			}
			if code := cli.Run(ctx, command, args, strings.NewReader(""), log, log); code != cli.OK {
				t.Errorf("exit code %d", code)
			}
			if !regexp.MustCompile(`msg="balancer started" ` + c.want).MatchString(log.String()) {
				t.Errorf("want a line with %s in\n%s", c.want, log)
			}
		})
	}
}

func TestBalancer_DatabaseIsAway_ExitsWithCode1(t *testing.T) {
	nobody := testkit.FreePort(t)
	var errs bytes.Buffer
	code := run(t.Context(), []string{"--grpc=127.0.0.1:0", "--legacy-clients=", "--legacy-workers=", "--store=postgres://u:secret@" + nobody + "/d"}, strings.NewReader(""), &errs, &errs)
	if code != cli.Failed || !strings.Contains(errs.String(), "check that PostgreSQL runs") || strings.Contains(errs.String(), "secret") {
		t.Errorf("exit code %d, %s", code, errs.String())
	}
}

func TestBalancer_PasswordInStore_IsNeverShown(t *testing.T) {
	nobody := testkit.FreePort(t)
	const secret = "hunter2"
	for _, c := range []struct {
		name, store string
		args        []string
		want        string
	}{
		{"print-config", "postgres://me:" + secret + "@" + nobody + "/db", []string{"--print-config"}, "store: postgres://me:xxxxx@" + nobody + "/db # flag\n"},
		{"no connection", "postgres://me:" + secret + "@" + nobody + "/db", nil, nobody},
		{"parameter", "postgres:///db?host=127.0.0.1&port=1&password=" + secret, nil, "connect"},
		{"of the key", "postgres:///db?sslpassword=" + secret, []string{"--print-config"}, "sslpassword=xxxxx"},
		{"of the blobs", "memory:", []string{"--blobs", "s3://me:" + secret + "@bucket", "--print-config"}, "s3://me:xxxxx@bucket"},
		{"keywords", "host=127.0.0.1 password=" + secret, nil, "password=xxxxx"},
		{"misspelt", "postgras://me:" + secret + "@" + nobody + "/db", nil, "postgras://me:xxxxx@"},
		{"invalid", "postgres://me:" + secret + "@127.0.0.1:port/db", nil, "store"},
	} {
		t.Run(c.name, func(t *testing.T) {
			var out bytes.Buffer
			args := append([]string{"--grpc", "127.0.0.1:0", "--legacy-clients", "", "--legacy-workers", "", "--store", c.store}, c.args...)
			run(t.Context(), args, strings.NewReader(""), &out, &out)
			if strings.Contains(out.String(), secret) || !strings.Contains(out.String(), c.want) {
				t.Errorf("want %q and no password in\n%s", c.want, &out)
			}
		})
	}
}

func TestRedactStore_PasswordOrPath_HidesOnlyThePassword(t *testing.T) {
	if got := server.RedactStore("postgres://me:hunter2@host/db"); got != "postgres://me:xxxxx@host/db" {
		t.Errorf("got %s", got)
	}
	if got := server.RedactStore("file:/my data/täsks"); got != "file:/my data/täsks" {
		t.Errorf("the name of a directory became %s", got)
	}
}

func TestLink_PasswordInURL_IsNotShown(t *testing.T) {
	const secret = "s3cret"
	for _, args := range [][]string{
		{"--link", "amqp://me:" + secret + "@localhost/v", "--print-config"},
		{"--link", "amqp://me:" + secret + "@local host/v"},
		{"--link", "amqp://me:" + secret + "@localhost:port/v"},
		{"--link", "amqp://me:" + secret + "@localhost/v", "--max-payload", "16777216"},
	} {
		var out, errs bytes.Buffer
		code := run(t.Context(), args, strings.NewReader(""), &out, &errs)
		if shown := out.String() + errs.String(); strings.Contains(shown, secret) || !strings.Contains(shown, "link") || (code == cli.OK) != (len(args) == 3) {
			t.Errorf("balancer %v: exit code %d, prints\n%s", args, code, shown)
		}
	}
}
