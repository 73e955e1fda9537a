package auth

import (
	"crypto/tls"
	"crypto/x509"
	"errors"
	"fmt"
	"net/http"
	"path/filepath"
	"strings"

	"reparto/internal/host/location"
	"reparto/internal/host/yamlfile"
)

// source is what a fetch needs beside its URL. Kubernetes' API server needs both parts.
type source struct {
	tokenFile string // has a bearer token; empty: none is sent
	roots     string // PEM of the CAs that may sign the server's certificate; empty: the system's
}

// filePath returns the name of a file, which may be relative to the file that names it.
func filePath(n yamlfile.Node) (string, error) {
	path, err := n.Text()
	if err != nil {
		return "", err
	}
	if path, err = location.Path(path); err != nil {
		return "", n.Errorf("is no usable path: %w", err)
	}
	if !filepath.IsAbs(path) {
		path = filepath.Join(filepath.Dir(n.File), path)
	}
	return path, nil
}

// source reads how the keys of an issuer are fetched from url, which is empty if they are in a
// file. f has the issuer's fields.
func (r *reader) source(url string, f map[string]yamlfile.Node) (err error) {
	var s source
	if n, ok := f["jwks_token_file"]; ok {
		if url == "" {
			return n.Errorf("needs jwks_url")
		}
		if s.tokenFile, err = filePath(n); err != nil {
			return err
		}
		if _, err := readFile(s.tokenFile); err != nil { // not r.text: a new token changes no rule
			return n.Errorf("can't be read: %w", err)
		}
	}
	if n, ok := f["jwks_ca_file"]; ok {
		if !strings.HasPrefix(strings.ToLower(url), "https:") {
			return n.Errorf("needs a jwks_url with https")
		}
		path, err := filePath(n)
		if err != nil {
			return err
		}
		if s.roots, err = r.text(path); err != nil {
			return n.Errorf("can't be read: %w", err)
		}
		if !x509.NewCertPool().AppendCertsFromPEM([]byte(s.roots)) {
			return n.Errorf("names %s, which has no certificate in PEM", path)
		}
	}
	if other, ok := r.sources[url]; ok && other != s {
		return f["jwks_url"].Errorf("is that of another issuer; give both the same jwks_token_file and jwks_ca_file")
	}
	r.sources[url] = s
	return nil
}

// do sends a request. It reads the token each time, because tokens are rotated.
func (s source) do(client http.Client, req *http.Request) (*http.Response, error) {
	if s.tokenFile != "" {
		text, err := readFile(s.tokenFile)
		token := strings.TrimSpace(string(text))
		if err == nil && token == "" {
			err = errors.New(s.tokenFile + " is empty")
		}
		if err != nil {
			return nil, fmt.Errorf("jwks_token_file: %w", err)
		}
		req.Header.Set("Authorization", "Bearer "+token)
	}
	if s.roots != "" {
		roots := x509.NewCertPool()
		roots.AppendCertsFromPEM([]byte(s.roots))
		client.Transport = newTransport(&tls.Config{RootCAs: roots})
	}
	return client.Do(req)
}

// newTransport returns a transport that keeps no idle connections: it is used only every few
// minutes.
func newTransport(c *tls.Config) *http.Transport {
	return &http.Transport{Proxy: http.ProxyFromEnvironment, DisableKeepAlives: true, TLSClientConfig: c}
}
