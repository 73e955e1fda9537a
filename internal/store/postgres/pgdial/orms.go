package pgdial

import (
	"errors"
	"net/url"
	"regexp"
	"slices"
	"strings"

	"github.com/jackc/pgx/v5"
)

// This file translates the database URLs of SQLAlchemy and Prisma, so that an application can pass the URL that it
// already has.

var (
	urlScheme = regexp.MustCompile(`(?i)^postgres(ql)?(\+\w+)?:`)
	// beforeQuery matches a URL from the user name to the "?" that starts the query. As in libpq, a "?" in the password
	// does not start the query.
	beforeQuery = regexp.MustCompile(`^([^@/]*@)?[^?]*\??`)
)

// IsURL reports whether the connection string `location` begins with postgres: or postgresql:. It also accepts a scheme
// that names a driver, such as postgresql+asyncpg.
func IsURL(location string) bool { return urlScheme.MatchString(location) }

// These are the URL parameters of Prisma and of Python's drivers that libpq does not know. The function translate
// converts some of them. The others are dropped, since they only configure the application's own pool and caches.
var (
	ofPrisma = []string{
		"schema", "sslaccept", "connection_limit", "pool_timeout", "socket_timeout", "pgbouncer",
		"max_connection_lifetime", "max_idle_connection_lifetime",
	}
	ofDrivers = []string{
		"statement_cache_size", "prepared_statement_cache_size", "max_cached_statement_lifetime",
		"max_cacheable_statement_size", "prepare_threshold", "async_fallback", "command_timeout", "timeout",
		"tcp_keepalive", "unix_sock",
	}
	sslModes = []string{"disable", "allow", "prefer", "require", "verify-ca", "verify-full"}
)

// forLibpq takes the part of a URL after the scheme, and replaces an ORM's parameters with those of libpq. Everything
// else stays as it is written, even if it is malformed.
func forLibpq(rest string) (string, error) {
	front := beforeQuery.FindString(rest)
	given := url.Values{}
	var pairs []string
	for pair := range strings.SplitSeq(strings.TrimSuffix(rest[len(front):], "&"), "&") {
		name, escaped, _ := strings.Cut(pair, "=")
		value, err := url.PathUnescape(escaped)
		if err != nil || pair == "ssl=true" { // leave both to pgx: it reports a bad escape, and understands ssl=true
			pairs = append(pairs, pair)
			continue
		}
		given.Set(name, value)
		isForeign := name == "ssl" || slices.Contains(ofPrisma, name) || slices.Contains(ofDrivers, name)
		if !isForeign {
			pairs = append(pairs, pair)
		}
	}
	translated, err := translate(given)
	if err != nil {
		return "", err
	}
	if len(translated) > 0 { // put the translated parameters last, so that they override any of the same name
		pairs = append(pairs, strings.ReplaceAll(translated.Encode(), "+", "%20"))
	}
	return front + strings.Join(pairs, "&"), nil
}

// translate converts the parameters of an ORM's database URL to the equivalent parameters of libpq.
func translate(given url.Values) (url.Values, error) {
	translated, err := translateTLS(given)
	if err != nil {
		return nil, err
	}
	// Make the store warn a user who sets Prisma's parameter "schema". That user may expect each schema to have its own
	// jobs, but Reparto's tables are in fixed schemas, so all applications on the database share their jobs. The store
	// logs this warning for a custom search_path, so pass the schema on as the search_path.
	schema := given.Get("schema")
	if schema != "" && schema != "public" {
		translated.Set("search_path", pgx.Identifier{schema}.Sanitize())
	}
	if given.Has("unix_sock") {
		directory, port, ok := strings.Cut(given.Get("unix_sock"), "/.s.PGSQL.")
		if !ok {
			return nil, errors.New("parameter unix_sock: want DIRECTORY/.s.PGSQL.PORT")
		}
		translated.Set("host", directory)
		translated.Set("port", port)
	}
	return translated, nil
}

// translateTLS converts an ORM's TLS parameters to those of libpq. The result verifies the server at least as strictly
// as the ORM would. If that is not possible, translateTLS returns an error.
func translateTLS(given url.Values) (url.Values, error) {
	translated := url.Values{}
	mode := given.Get("sslmode")
	switch {
	case given.Has("sslidentity"):
		return nil, errors.New("parameter sslidentity: PKCS 12 is not supported: give PEM files as sslcert and sslkey, " +
			"and the server's authority as sslrootcert")
	case given.Has("ssl_context") || given.Has("direct_tls"):
		return nil, errors.New("parameters ssl_context and direct_tls are not supported: use sslmode and sslnegotiation")
	case !given.Has("ssl"):
	case !slices.Contains(sslModes, given.Get("ssl")):
		return nil, errors.New("parameter ssl: give one of " + strings.Join(sslModes, ", "))
	case mode != "" && mode != given.Get("ssl"):
		return nil, errors.New("parameters ssl and sslmode differ: remove one")
	default:
		mode = given.Get("ssl")
		translated.Set("sslmode", mode)
	}
	// An unknown value of sslaccept counts as strict.
	isStrict := given.Has("sslaccept") && given.Get("sslaccept") != "accept_invalid_certs"
	if isStrict && mode != "disable" {
		translated.Set("sslmode", "verify-full")
	}
	// In Prisma, sslcert is the CA certificate that verifies the server. In libpq, it is the client's certificate.
	isOnlyFile := given.Has("sslcert") && !given.Has("sslkey") && !given.Has("sslrootcert")
	if isOnlyFile && slices.ContainsFunc(ofPrisma, given.Has) {
		translated.Set("sslrootcert", given.Get("sslcert"))
		translated.Set("sslcert", "")
		translated.Set("sslkey", "")
	}
	return translated, nil
}
