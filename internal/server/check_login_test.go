package server

import (
	"strings"
	"testing"

	"reparto/internal/border/textport"
	"reparto/internal/host/secure"
)

func TestCheck_PortBeyondLoopback_NeedsALogin(t *testing.T) {
	const local, open = "localhost:1", "0.0.0.0:1"
	encrypted := secure.Options{Cert: "c", Key: "k"}
	required := secure.Options{Cert: "c", Key: "k", ClientCA: "ca"}
	optional := secure.Options{Cert: "c", Key: "k", ClientCA: "ca", ClientAuth: "optional"}
	for flag, o := range map[string]Options{
		"--grpc":           {Address: open},
		"--http":           {Address: local, HTTP: HTTP{Address: open, TLS: true}},
		"--legacy-clients": {Address: local, Legacy: textport.Options{ClientAddress: open}, LegacyTLS: true},
		"--legacy-workers": {Address: local, Legacy: textport.Options{WorkerAddress: open}, LegacyTLS: true},
	} {
		for _, tls := range []secure.Options{encrypted, optional} {
			err := o.Check(tls)
			if err == nil || !strings.HasPrefix(err.Error(), flag+" "+open) || !strings.Contains(err.Error(), "without a login") {
				t.Errorf("%s with %+v: %v", flag, tls, err)
			}
		}
		identified, waived := o, o
		identified.Auth, waived.Insecure = "auth.yaml", true
		for i, err := range []error{o.Check(required), identified.Check(encrypted), identified.Check(optional), waived.Check(encrypted)} {
			if err != nil {
				t.Errorf("%s, case %d: %v", flag, i, err)
			}
		}
	}
}

func TestCheck_CertificatesOnlyForGRPC_AreNoLoginForHTTP(t *testing.T) {
	o := Options{Address: "0.0.0.0:1", HTTP: HTTP{Address: "0.0.0.0:2"}}
	err := o.Check(secure.Options{Cert: "c", Key: "k", ClientCA: "ca"})
	if err == nil || !strings.Contains(err.Error(), "(HTTP): without a login") || strings.Contains(err.Error(), "gRPC") {
		t.Error(err)
	}
}
