package balancer

import (
	"bytes"
	"context"
	"encoding/json"
	"fmt"
	"strings"
	"testing"

	"reparto/internal/cli"
	"reparto/internal/cli/commands"
	"reparto/internal/host/secure/securetest"
	"reparto/internal/test/testkit"
)

// The check gets the balancer's variables, as it does in a container.
func TestImageHealthCheck_ClientCertificatesAndAuth_FollowsTheBalancer(t *testing.T) {
	var check []string
	if err := json.Unmarshal([]byte(inDockerfile(t, `HEALTHCHECK .* CMD (.*)`)), &check); err != nil {
		t.Fatal(err)
	}
	name, value, _ := strings.Cut(inDockerfile(t, `ENV (REPARTO_.*)`), "=")
	t.Setenv(name, value)
	dir, ca := t.TempDir(), securetest.NewCA("ca")
	cert, key := ca.Issue(securetest.Leaf{DNS: []string{"balancer.example"}}).Write(dir, "balancer")
	t.Setenv("REPARTO_TLS_CERT", cert)
	t.Setenv("REPARTO_TLS_KEY", key)
	t.Setenv("REPARTO_TOKEN", "not for this check")
	const auth = "principals: [{name: shop, certificates: [shop.example], submit: [sum]}]"
	config := securetest.Write(dir, "balancer.yaml", fmt.Appendf(nil, "tls-client-ca: %s\nauth: %s",
		securetest.Write(dir, "ca.pem", ca.PEM), securetest.Write(dir, "auth.yaml", []byte(auth))))

	var log testkit.Output
	stop := testkit.Background(t, func(ctx context.Context) error {
		args := []string{"--config", config, "--store=memory:", "--grpc=127.0.0.1:0", "--http=", "--legacy-clients=", "--legacy-workers="}
		if code := run(ctx, args, nil, &log, &log); code != cli.OK {
			return fmt.Errorf("exit code %d: %s", code, &log)
		}
		return nil
	})
	log.WaitFor(t, "listening for gRPC")
	// The later flags replace the image's address and the name of its process, which are not those of this test.
	check = append(check[1:], "--balancer=unix:"+dir+"/nobody", "--connect-timeout=1m", "--if-process=test")
	health := func(more ...string) (int, string) {
		var out bytes.Buffer
		return commands.Run(t.Context(), append(check, more...), nil, &out, &out), out.String()
	}
	if code, said := health(); code != cli.OK || said != "SERVING\n" {
		t.Errorf("exit code %d, %q", code, said)
	}
	if err := stop(); err != nil {
		t.Fatal(err)
	}
	t.Setenv("REPARTO_TOKEN", "")
	if code, said := health("--if-process=", "--connect-timeout=1ms"); code != cli.NoConnection {
		t.Errorf("after the stop: exit code %d, %q", code, said)
	}
}
