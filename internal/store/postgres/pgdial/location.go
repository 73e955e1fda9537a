package pgdial

import (
	"crypto/tls"
	"errors"
	"fmt"
	"net"
	"strconv"
	"strings"
	"time"

	"github.com/jackc/pgx/v5/pgconn"
	"github.com/jackc/pgx/v5/pgxpool"

	"reparto/internal/text/redact"
)

const escapeAdvice = "write special characters as %XX, such as %40 for @, %2F for / and %26 for &"

// parse returns the configuration for a URL. It reads the files that the URL or the variables
// of psql name: passwords, certificates and services. Its errors contain no secret.
func parse(location string) (*pgxpool.Config, error) {
	parseForm := parseURL
	if HasKeywords(location) {
		parseForm = parseKeywords
	}
	config, err := parseForm(location)
	if err == nil {
		err = applyLibpq(&config.ConnConfig.Config)
	}
	if err != nil {
		return nil, fmt.Errorf("store %s: %w", redact.URL(location), err)
	}
	if config.ConnConfig.ConnectTimeout == 0 {
		config.ConnConfig.ConnectTimeout = 5 * time.Second
	}
	return config, nil
}

func parseURL(location string) (*pgxpool.Config, error) {
	invalid := errors.New("want postgres://USER:PASSWORD@HOST:PORT/DATABASE?NAME=VALUE; " + escapeAdvice)
	scheme, rest, _ := strings.Cut(location, "://")
	if urlScheme.FindString(scheme+":") != scheme+":" {
		return nil, invalid
	}
	rest, err := forLibpq(rest)
	if err != nil {
		return nil, err
	}
	config, err := pgxpool.ParseConfig("postgres://" + rest)
	bad, ok := errors.AsType[*pgconn.ParseConfigError](err)
	if !ok {
		return config, err
	}
	problem := problemOf(bad)
	if redact.Ambiguous(location) || strings.HasPrefix(problem, "failed to parse as URL") { // which quotes a part of it
		return nil, invalid
	}
	return nil, errors.New(problem)
}

// problemOf returns the message of an error without the location.
func problemOf(bad *pgconn.ParseConfigError) string {
	bad.ConnString = ""
	return strings.TrimPrefix(bad.Error(), "cannot parse ``: ")
}

// applyLibpq handles the parameters of libpq that pgx does not know, and would send to the
// server as settings.
func applyLibpq(c *pgconn.Config) error {
	keepAlive := net.KeepAliveConfig{Enable: true}
	for name, value := range c.RuntimeParams {
		var err error
		var n int
		switch name {
		case "keepalives":
			n, err = number(value)
			keepAlive.Enable = n != 0
		case "keepalives_idle":
			n, err = number(value)
			keepAlive.Idle = time.Duration(n) * time.Second
		case "keepalives_interval":
			n, err = number(value)
			keepAlive.Interval = time.Duration(n) * time.Second
		case "keepalives_count":
			keepAlive.Count, err = number(value)
		case "ssl_min_protocol_version", "ssl_max_protocol_version":
			err = limitTLS(c, name == "ssl_min_protocol_version", value)
		case "gssencmode":
			if value != "disable" && value != "prefer" {
				err = errors.New("GSSAPI encryption is not supported: give disable or prefer, and use sslmode")
			}
		case "fallback_application_name", "gsslib", "gssdelegation", "load_balance_hosts", "sslcompression", "tcp_user_timeout":
			// A Store has a name, one server that it can write to, and time limits of its own.
		case "hostaddr", "requirepeer", "requiressl", "sslcrl", "sslcrldir", "sslkeylogfile",
			"oauth_issuer", "oauth_client_id", "oauth_client_secret", "oauth_scope", "scram_client_key", "scram_server_key":
			err = errors.New("it is not supported: remove it")
		default:
			continue
		}
		if err != nil {
			return fmt.Errorf("parameter %s: %w", name, err)
		}
		delete(c.RuntimeParams, name)
	}
	dialer := &net.Dialer{Timeout: c.ConnectTimeout, KeepAliveConfig: keepAlive}
	if !keepAlive.Enable {
		dialer.KeepAlive = -1
	}
	c.DialFunc = dialer.DialContext
	return nil
}

func number(value string) (int, error) {
	n, err := strconv.ParseUint(value, 10, 31)
	if err != nil {
		return 0, fmt.Errorf("%q is no whole number from 0", value)
	}
	return int(n), nil
}

// limitTLS sets the oldest or the newest version of TLS for all hosts.
func limitTLS(c *pgconn.Config, oldest bool, value string) error {
	version, known := map[string]uint16{
		"tlsv1": tls.VersionTLS10, "tlsv1.1": tls.VersionTLS11, "tlsv1.2": tls.VersionTLS12, "tlsv1.3": tls.VersionTLS13,
	}[strings.ToLower(value)]
	if !known {
		return fmt.Errorf("%q is no version: give TLSv1.2 or TLSv1.3", value)
	}
	configs := []*tls.Config{c.TLSConfig}
	for _, f := range c.Fallbacks {
		configs = append(configs, f.TLSConfig)
	}
	for _, config := range configs {
		switch {
		case config == nil:
		case oldest:
			config.MinVersion = version
		default:
			config.MaxVersion = version
		}
	}
	return nil
}
