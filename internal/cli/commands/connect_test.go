package commands

import (
	"net"
	"net/http"
	"net/http/httptest"
	"strings"
	"syscall"
	"testing"

	"google.golang.org/grpc/codes"
	"google.golang.org/grpc/status"

	"reparto/internal/cli"
	"reparto/internal/cli/display"
	"reparto/internal/test/testkit"
)

func TestSubmit_NoConnection_SaysSoAtOnce(t *testing.T) {
	testkit.Long(t)
	t.Parallel()
	l, err := net.Listen("tcp", testkit.FreePort(t))
	if err != nil {
		t.Fatal(err)
	}
	nobody := &balancer{address: l.Addr().String()}
	// A port that accepts connections but never answers counts as no connection.
	code, out, errs := submit(t, nobody, "", "--connect-timeout", "300ms", "sum", "1")
	if code != cli.NoConnection || out != "" || !strings.HasPrefix(errs, "client submit: no connection to the balancer at "+nobody.address+" within 300ms: ") || strings.Count(errs, "\n") != 1 {
		t.Errorf("silent: exit code %d, stdout %q, stderr %q", code, out, errs)
	}
	l.Close()
	// Another port: a process that a parallel test is starting may still hold the listener.
	nobody.address = testkit.FreePort(t)
	code, out, errs = submit(t, nobody, "", "--connect-timeout", "2s", "sum", "1")
	if code != cli.NoConnection || out != "" || !strings.HasPrefix(errs, "no balancer listens at "+nobody.address+"; trying for 2s: start it, ") ||
		!strings.Contains(errs, testkit.ErrorText(syscall.ECONNREFUSED)) || strings.Count(errs, "\n") != 2 || strings.Contains(errs, "desc =") {
		t.Errorf("closed: exit code %d, stdout %q, stderr %q", code, out, errs)
	}
	code, out, errs = submit(t, nobody, "", "--connect-timeout", "2s", "--log", "classic", "sum", "1")
	out = testkit.LinuxErrnos(out)
	if code != cli.NoConnection || out != "[CLIENT] Error al conectar: [Errno 111] Connection refused\n[CLIENT] No se pudo conectar al balanceador. Asegúrese de que esté corriendo.\n" || errs != "" {
		t.Errorf("classic: exit code %d, stdout %q, stderr %q", code, out, errs)
	}
}

func TestSubmit_WrongAddress_HasDocumentedExitCode(t *testing.T) {
	t.Parallel()
	for address, c := range map[string]struct {
		code int
		want string
	}{
		"9090":                          {cli.Usage, "such as localhost:9090 "},
		"shop.example":                  {cli.Usage, "such as shop.example:9090 "},
		"http://localhost/v1":           {cli.Usage, "only a host and a port"},
		"localhost:99999":               {cli.Usage, "such as localhost:9090 "},
		"localhost:x":                   {cli.Usage, "such as localhost:9090 "},
		"localhost:0":                   {cli.Usage, "such as localhost:9090 "},
		"a b:9090":                      {cli.Usage, "such as localhost:9090 "},
		"tcp://localhost:7070":          {cli.Usage, "such as localhost:7070 "},
		"dns:///":                       {cli.Usage, "such as localhost:9090 "},
		"dns:///" + testkit.FreePort(t): {cli.NoConnection, testkit.ErrorText(syscall.ECONNREFUSED)},
		"unix:/nowhere/socket":          {cli.NoConnection, "no such file"},
	} {
		if strings.HasPrefix(address, "unix:") && !testkit.IsUnix {
			continue
		}
		code, out, errs := submit(t, &balancer{address: address}, "", "--connect-timeout", "1s", "sum", "1")
		lines := 1
		if c.code == cli.NoConnection { // the first is written at once
			lines = 2
		}
		if code != c.code || out != "" || !strings.Contains(errs, c.want) || strings.Count(errs, "\n") != lines {
			t.Errorf("%s: exit code %d, stdout %q, stderr %q; want %d, %q", address, code, out, errs, c.code, c.want)
		}
	}
}

func TestDialError_UnknownHost_SaysSo(t *testing.T) {
	err := display.DialError(status.Error(codes.Unavailable, "name resolver error: produced zero addresses"))
	if want := "the name of the host can't be resolved"; err.Error() != want {
		t.Errorf("got %q, want %q", err, want)
	}
}

func TestSubmit_AddressOfWebServer_SaysSoAtOnce(t *testing.T) {
	web := httptest.NewServer(http.NotFoundHandler())
	defer web.Close()
	b := &balancer{address: web.Listener.Addr().String()}
	code, out, errs := submit(t, b, "", "--connect-timeout", "1h", "sum", "1")
	if code != cli.NoConnection || out != "" || !strings.HasPrefix(errs, "client submit: a web server answers at "+b.address+", not a balancer;") {
		t.Errorf("exit code %d, stdout %q, stderr %q", code, out, errs)
	}
}
