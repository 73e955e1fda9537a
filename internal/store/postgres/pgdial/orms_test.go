package pgdial

import (
	"fmt"
	"net/url"
	"strings"
	"testing"

	"reparto/internal/host/secure/securetest"
)

func TestParse_URLOfAnORM_HasItsMeaning(t *testing.T) {
	ca := securetest.Write(t.TempDir(), "ca.pem", securetest.NewCA("ca").PEM)
	ca = (&url.URL{Path: ca}).EscapedPath()
	for query, want := range map[string]string{
		"": "h:5432 map[] optional",
		"?schema=public&connection_limit=1&pgbouncer=true": "h:5432 map[] optional",
		"?schema=My%20Shop&work_mem=1MB":                   `h:5432 map[search_path:"My Shop" work_mem:1MB] optional`,
		"?ssl=disable&prepared_statement_cache_size=0":     "h:5432 map[] plain",
		"?ssl=true":         "h:5432 map[] encrypted",
		"?ssl=require&":     "h:5432 map[] encrypted",
		"?ssl=verify-full":  "h:5432 map[] verified",
		"?sslaccept=strict": "h:5432 map[] verified",
		"?sslaccept=strict&sslmode=require&sslcert=" + ca:     "h:5432 map[] verified by the file",
		"?sslaccept=accept_invalid_certs&sslmode=verify-full": "h:5432 map[] verified",
		"?unix_sock=/run/db/.s.PGSQL.6543":                    "/run/db:6543 map[] plain",
	} {
		config, err := parse("postgresql+asyncpg://u:p?ssl=x@h:5432/d" + query)
		if err != nil {
			t.Errorf("%s: %v", query, err)
			continue
		}
		c, security := config.ConnConfig, "verified"
		switch {
		case c.TLSConfig == nil:
			security = "plain"
		case len(c.Fallbacks) > 0:
			security = "optional"
		case c.TLSConfig.InsecureSkipVerify:
			security = "encrypted"
		case c.TLSConfig.RootCAs != nil:
			security = "verified by the file"
		}
		got := fmt.Sprintf("%s:%d %v %s", c.Host, c.Port, c.RuntimeParams, security)
		if got != want || c.Password != "p?ssl=x" || c.Database != "d" {
			t.Errorf("%s: got %s for %s with %q, want %s", query, got, c.Database, c.Password, want)
		}
	}
}

func TestParse_TLSOfAnORMHasNoEquivalent_IsRefused(t *testing.T) {
	for _, query := range []string{"sslidentity=a.p12", "ssl=yes", "ssl=disable&sslmode=require", "ssl_context=true"} {
		_, err := parse("postgresql+pg8000://u:secret@h/d?" + query)
		if err == nil || !strings.Contains(err.Error(), ": parameter") || strings.Contains(err.Error(), "secret") {
			t.Errorf("%s: got %v", query, err)
		}
	}
}
