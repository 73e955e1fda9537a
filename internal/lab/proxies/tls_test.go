package proxies

import (
	"context"
	"crypto/tls"
	"slices"
	"strings"
	"testing"
	"time"

	"google.golang.org/grpc"
	"google.golang.org/grpc/credentials"

	"reparto/client"
	"reparto/internal/host/secure"
	"reparto/internal/host/secure/securetest"
	"reparto/internal/server"
	"reparto/internal/test/testkit"
)

// TestProxy_TLSOnBothSides_Connects: with the lines for TLS, the proxy sends its own certificate and
// verifies the balancer's.
func TestProxy_TLSOnBothSides_Connects(t *testing.T) {
	testkit.Long(t)
	each(t, func(t *testing.T, program string) {
		dir, ca := t.TempDir(), securetest.NewCA("ours")
		front, inside := ca.Issue(securetest.Leaf{Name: "proxy", DNS: []string{"localhost"}}), ca.Issue(securetest.Leaf{Name: "balancer", DNS: []string{"balancer.example"}})
		cert, key := front.Write(dir, "proxy")
		both := securetest.Write(dir, "both.pem", slices.Concat(front.Cert, front.Key))
		trusted := securetest.Write(dir, "ca.pem", ca.PEM)

		b := startTLSBalancer(t, inside)
		files := map[string][]string{
			"haproxy": {"/etc/haproxy/reparto.pem", both, "/etc/haproxy/ca.pem", trusted},
			"nginx":   {"/etc/nginx/reparto.pem", cert, "/etc/nginx/reparto.key", key, "/etc/nginx/ca.pem", trusted},
		}
		p := startConfigured(t, program, b, b, speakTLS(shipped(t, program, storeEach)), files[program]...)
		trust := credentials.NewClientTLSFromCert(ca.Pool(), "localhost")
		startCrew(t, p.direct[0], grpc.WithTransportCredentials(trust))
		mustEcho(t, dialSDK(t, p.address, client.WithTransportCredentials(trust)), "secret")
		if program == "haproxy" {
			wantHTTP1First(t, p.web, ca)
			testkit.Eventually(t, "the health is asked over TLS too", func() bool { return strings.Contains(p.asks("show stat"), ",L7OK,") })
		}

		// The proxy must reject a balancer with a certificate from another CA.
		wrong := securetest.Write(dir, "wrong.pem", securetest.NewCA("theirs").PEM)
		i := slices.Index(files[program], trusted)
		files[program][i] = wrong
		p = startConfigured(t, program, b, b, speakTLS(shipped(t, program, storeEach)), files[program]...)
		if program == "haproxy" { // wait for its first health checks
			testkit.Eventually(t, "both balancers are found wanting", func() bool { return strings.Count(p.asks("show stat"), ",L6RSP,") >= 2 })
		}
		ctx, cancel := context.WithTimeout(t.Context(), testkit.Patience)
		defer cancel()
		c := dialSDK(t, p.address, client.WithTransportCredentials(trust), client.WithConnectTimeout(time.Millisecond))
		info, err := c.Explain(ctx, "nothing")
		if err == nil || !strings.Contains(err.Error(), "502") && !strings.Contains(err.Error(), "503") {
			t.Errorf("a balancer with a certificate of nobody's: %v, %v", info, err)
		}
	})
}

// wantHTTP1First checks that a browser or curl gets HTTP/1.1, by which HAProxy shows that an answer broke off.
func wantHTTP1First(t *testing.T, address string, ca *securetest.CA) {
	t.Helper()
	conn, err := tls.Dial("tcp", address, &tls.Config{RootCAs: ca.Pool(), ServerName: "localhost", NextProtos: []string{"h2", "http/1.1"}})
	if err != nil {
		t.Fatal(err)
	}
	defer conn.Close()
	if got := conn.ConnectionState().NegotiatedProtocol; got != "http/1.1" {
		t.Errorf("the proxy chooses %q", got)
	}
}

func startTLSBalancer(t *testing.T, shown *securetest.Pair) string {
	t.Helper()
	cert, key := shown.Write(t.TempDir(), "balancer")
	secured, err := secure.Open(t.Context(), secure.Options{Cert: cert, Key: key}, nil)
	if err != nil {
		t.Fatal(err)
	}
	return startBalancerWith(t, server.Options{TLS: secured})
}
