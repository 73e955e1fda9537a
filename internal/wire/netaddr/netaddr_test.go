package netaddr

import (
	"fmt"
	"testing"

	"reparto/internal/test/testkit/forms"
)

func TestTarget(t *testing.T) {
	forms.Check(t, func(s string) (string, error) { target, by, err := Target(s); return fmt.Sprint(target, " ", by), err }, map[string]string{
		"host:9090": "host:9090 0", ":9090": "localhost:9090 0", "http://host:9090/": "host:9090 1", "HTTPS://host": "host:443 2", "grpc://[::1]": "[::1]:9090 1",
		"unix:/run/r.sock": "unix:/run/r.sock 0", "dns:///host:1": "dns:///host:1 0", "http": "http 0",
		"http://host:1/v1": "!only a host", "http://user:secret@host": "!only a host",
	})
}

func TestNormalForms(t *testing.T) {
	for got, want := range map[string]string{
		Origin("HTTPS://App.Example:443/"): "https://app.example", Origin("http://[0::1]:8080"): "http://[::1]:8080", Origin("*"): "*",
		Origin("https://a.example/page"): "https://a.example/page", HostPort("Host.:09090"): "host:9090", HostPort("unix:/A"): "unix:/A",
	} {
		if got != want {
			t.Errorf("%s; want %s", got, want)
		}
	}
}
