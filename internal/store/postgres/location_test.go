package postgres

import (
	"strings"
	"testing"
)

func TestOpen_ParametersOfLibpq_AreAccepted(t *testing.T) {
	t.Parallel()
	url := strings.Replace(database(t), "postgres://", "PostgreSQL://", 1)
	open(t, url+"&keepalives=1&keepalives_idle=30&keepalives_interval=10&keepalives_count=5&tcp_user_timeout=9000"+
		"&gssencmode=disable&sslcompression=0&fallback_application_name=a&load_balance_hosts=random&ssl_min_protocol_version=TLSv1.2", "a")
}

func TestOpen_FaultyURL_SaysWhyWithoutItsSecrets(t *testing.T) {
	t.Parallel()
	works := database(t)
	for url, want := range map[string]string{
		works + "&gssencmode=require":                         "parameter gssencmode: GSSAPI encryption is not supported",
		works + "&keepalives_idle=soon":                       `parameter keepalives_idle: "soon"`,
		works + "&sslcrl=revoked.pem":                         "parameter sslcrl: it is not supported",
		works + "&oauth_client_secret=hunter2":                "not supported",
		works + "&sslpassword=hunter2&sslmode=maybe":          "sslmode is invalid",
		works + "&sslpassword=a&hunter2":                      "%26 for &",
		strings.Replace(works, "reparto@", "u:a/hunter2@", 1): "%2F for /",
		strings.Replace(works, "reparto@", "u:a%hunter2@", 1): "%XX",
		"postgres:u:hunter2@127.0.0.1/d?sslmode=disable":      "want postgres://",
		strings.Replace(works, "/test", "/hunter2@test", 1):   "%40 for @", // as if the host and the port began a password
	} {
		_, opening := Open(t.Context(), url, Options{})
		_, inspecting := Inspect(t.Context(), url, "")
		_, migrating := Migrate(t.Context(), url, MigrateOptions{})
		_, creating := Create(t.Context(), url, Options{})
		for _, err := range []error{opening, inspecting, migrating, creating} {
			if err == nil || !strings.Contains(err.Error(), want) || strings.Contains(err.Error(), "hunter2") {
				t.Errorf("%s: got %v, want %q", url, err, want)
			}
		}
	}
}
