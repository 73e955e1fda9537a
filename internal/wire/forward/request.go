package forward

import (
	"cmp"
	"encoding/json"
	"errors"
	"fmt"
	"net/http"
	"slices"
	"strings"
)

// The keys of a task's metadata.
const (
	methodKey  = "http:method"
	pathKey    = "http:path"
	queryKey   = "http:query"
	headersKey = "http:headers"
	originKey  = "http:origin"
	tagKey     = "http:session-tag"
)

// IsContent reports whether a key of metadata has the query or the headers of a request.
func IsContent(key string) bool { return key == queryKey || key == headersKey }

// PrincipalHeader has the name of the caller, for the server.
const PrincipalHeader = "Reparto-Principal"

// Methods are the methods that are forwarded. Do not modify the slice.
var Methods = []string{
	http.MethodGet, http.MethodHead, http.MethodPost, http.MethodPut, http.MethodPatch, http.MethodDelete,
}

// ErrMethod refuses a method that is not among Methods.
var ErrMethod = errors.New("only GET, HEAD, POST, PUT, PATCH and DELETE are forwarded")

// Request is an HTTP request without its body.
type Request struct {
	Method string
	// Path follows the server's URL. It is escaped, and is empty or begins with a slash.
	Path string
	// Query is escaped, and has no question mark in front.
	Query  string
	Header http.Header
	// Origin is the scheme and the host that the caller has asked, such as https://example.com. Empty: unknown.
	Origin string
}

// Encode returns the metadata of the request's task. The error is ErrMethod or ErrPath.
func (r Request) Encode(dropped *Dropped) (map[string]string, error) {
	r, err := r.checked(dropped)
	if err != nil {
		return nil, err
	}
	return map[string]string{
		methodKey: r.Method, pathKey: r.Path, queryKey: r.Query, headersKey: string(marshal(toText(r.Header))),
		originKey: r.Origin,
	}, nil
}

// DecodeRequest returns the request that may be sent for a task with this metadata.
func DecodeRequest(metadata map[string]string) (Request, error) {
	r := Request{Method: metadata[methodKey], Path: metadata[pathKey], Query: metadata[queryKey], Origin: metadata[originKey]}
	err := json.Unmarshal([]byte(cmp.Or(metadata[headersKey], "{}")), &r.Header)
	if err == nil {
		r.Header, err = fromText(r.Header)
	}
	if err != nil {
		return Request{}, fmt.Errorf("%s: %w", headersKey, err)
	}
	return r.checked(nil)
}

// checked returns the request as a server may see it.
func (r Request) checked(dropped *Dropped) (Request, error) {
	if !slices.Contains(Methods, r.Method) {
		return Request{}, ErrMethod
	}
	r.Path, r.Query = escapeUnsendable(r.Path), escapeUnsendable(r.Query)
	if err := CheckPath(r.Path); err != nil {
		return Request{}, err
	}
	r.Header = filter(r.Header, passesIn, dropped)
	delete(r.Header, "Content-Length") // the worker counts the body itself
	if !isOrigin(r.Origin) {
		r.Origin = ""
	}
	return r, nil
}

func isOrigin(s string) bool {
	scheme, host, _ := strings.Cut(s, "://")
	return (scheme == "http" || scheme == "https") && host != "" && consistsOf(host, "-._:[]")
}
