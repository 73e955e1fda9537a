package pgdial

import (
	"errors"
	"net/url"
	"regexp"
	"slices"
	"strings"

	"github.com/jackc/pgx/v5"
)

// This file translates the URLs of SQLAlchemy and Prisma, so that an application can pass its own.

var (
	urlScheme = regexp.MustCompile(`(?i)^postgres(ql)?(\+\w+)?:`)
	// beforeQuery matches from the user to the question mark of the query. As in libpq, a password may contain one.
	beforeQuery = regexp.MustCompile(`^([^@/]*@)?[^?]*\??`)
)

// IsURL reports whether a location has a scheme of PostgreSQL, which may name a driver, as postgresql+asyncpg does.
func IsURL(location string) bool { return urlScheme.MatchString(location) }

// libpq does not know these parameters. Those that translate leaves out concern the application's own pool and caches.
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

// forLibpq returns what follows the scheme of a URL, with libpq's parameters in place of those of an ORM. All else stays
// as it is written, also if it is malformed.
func forLibpq(rest string) (string, error) {
	front := beforeQuery.FindString(rest)
	given := url.Values{}
	var pairs []string
	for pair := range strings.SplitSeq(strings.TrimSuffix(rest[len(front):], "&"), "&") {
		name, escaped, _ := strings.Cut(pair, "=")
		value, err := url.PathUnescape(escaped)
		if err != nil || pair == "ssl=true" { // pgx reports the one, and knows the other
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
	if len(translated) > 0 { // the last value of a name counts
		pairs = append(pairs, strings.ReplaceAll(translated.Encode(), "+", "%20"))
	}
	return front + strings.Join(pairs, "&"), nil
}

// translate returns the parameters of libpq that have the effect of an ORM's.
func translate(given url.Values) (url.Values, error) {
	translated, err := translateTLS(given)
	if err != nil {
		return nil, err
	}
	// The tables stay in their own schemas. The path only leads to the warning that it does not separate jobs.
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

// translateTLS returns parameters that verify at least as much as the ORM would, or an error.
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
	isStrict := given.Has("sslaccept") && given.Get("sslaccept") != "accept_invalid_certs" // also with an unknown value
	if isStrict && mode != "disable" {
		translated.Set("sslmode", "verify-full")
	}
	// Prisma's sslcert is the server's authority, whereas libpq's is the client's certificate.
	isOnlyFile := given.Has("sslcert") && !given.Has("sslkey") && !given.Has("sslrootcert")
	if isOnlyFile && slices.ContainsFunc(ofPrisma, given.Has) {
		translated.Set("sslrootcert", given.Get("sslcert"))
		translated.Set("sslcert", "")
		translated.Set("sslkey", "")
	}
	return translated, nil
}
