package balancer

import (
	"bytes"
	"strings"
	"testing"

	"reparto/internal/cli"
)

var onePrincipal = "principals: [{name: ops, administer: true, tokens: ['sha256:" + strings.Repeat("0", 64) + "']}]"

func TestEmptyValue_EachSource_KeepsTheSettingOrIsRefused(t *testing.T) {
	const file = "--config=balancer.yaml "
	for _, c := range []struct {
		variable, args string
		code           int
		want           string
	}{
		{"REPARTO_STORE=", "", cli.OK, "store: file:reparto-data # default"},
		{"REPARTO_STORE=\r", file, cli.OK, "store: file:mine # file"},
		{"REPARTO_AUTH=", file, cli.OK, "auth: auth.yaml # file"},
		{"REPARTO_BLOBS=", file, cli.OK, "blobs: file:blobs # file"},
		{"REPARTO_TLS_CERT=", file, cli.OK, "tls-cert: cert.pem # file"},
		{"REPARTO_DRAIN_TIMEOUT=", "", cli.OK, "drain-timeout: 30s # default"},
		{"REPARTO_HTTP=", file, cli.OK, `http: "" # environment`},
		{"REPARTO_LEGACY_CLIENTS=", "", cli.OK, `legacy-clients: "" # environment`},
		{"REPARTO_LEGACY_WORKERS=", "", cli.OK, `legacy-workers: "" # environment`},
		{"", "--auth= --tls-cert=", cli.OK, `auth: "" # flag`},
		{"", file + "--blobs=", cli.OK, `blobs: "" # flag`},
		{"", "--store=", cli.Usage, "--store is empty"},
		{"", "--store= --default-store=file:shipped", cli.Usage, "--store is empty"},
		{"", "--config=blank.yaml", cli.Usage, "--store is empty"},
		{"", file + "--auth=", cli.Usage, "--auth is empty, and would turn off what balancer.yaml:2 sets"},
		{"", file + "--tls-cert= --tls-key=", cli.Usage, "--tls-cert is empty"},
		{"", file + "--tls-client-ca=", cli.Usage, "--tls-client-ca is empty"},
		{"REPARTO_AUTH=auth.yaml", "--auth=", cli.Usage, "would turn off what REPARTO_AUTH sets"},
		{"REPARTO_CONFIG=balancer.yaml", "--config=", cli.Usage, "--config is empty"},
	} {
		t.Run(c.variable+" "+c.args, func(t *testing.T) {
			t.Chdir(t.TempDir())
			writeFile(t, "balancer.yaml", "store: file:mine\nauth: auth.yaml\nblobs: file:blobs\nhttp: localhost:1\n"+
				"tls-cert: cert.pem\ntls-key: key.pem\ntls-client-ca: ca.pem\n")
			writeFile(t, "auth.yaml", onePrincipal)
			writeFile(t, "blank.yaml", "store: ''")
			if name, value, isSet := strings.Cut(c.variable, "="); isSet {
				t.Setenv(name, value)
			}
			var out bytes.Buffer
			code := run(t.Context(), append(strings.Fields(c.args), "--print-config"), nil, &out, &out)
			if code != c.code || !strings.Contains(out.String(), c.want) {
				t.Errorf("exit code %d, want %d with %q:\n%s", code, c.code, c.want, &out)
			}
		})
	}
}
