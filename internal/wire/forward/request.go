package forward

import (
	"cmp"
	"encoding/json"
	"errors"
	"fmt"
	"net/http"
	"net/netip"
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
	callerKey  = "http:caller"
	socketKey  = "http:websocket"
)

// IsContent reports whether a key of metadata has the query, the headers or the caller's address of a request.
func IsContent(key string) bool { return key == queryKey || key == headersKey || key == callerKey }

// PrincipalHeader has the name of the caller, for the server.
const PrincipalHeader = "Reparto-Principal"

// Methods are the methods that are forwarded. Do not modify the slice.
var Methods = []string{
	http.MethodGet, http.MethodHead, http.MethodPost, http.MethodPut, http.MethodPatch, http.MethodDelete,
	http.MethodOptions,
}

// ErrMethod refuses a method that is not among Methods.
var ErrMethod = errors.New("only GET, HEAD, POST, PUT, PATCH, DELETE and OPTIONS are forwarded")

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
	// Caller is the address from which the request came. Zero: unknown.
	Caller netip.Addr
	// Tag is that of the worker whose server has the request's session. Empty: any server may answer.
	Tag string
	// IsHandshake says that the request asks for a WebSocket.
	IsHandshake bool
}

// Encode returns the metadata of the request's task. The error is ErrMethod, ErrPath or an *OverrideError.
func (r Request) Encode(dropped *Dropped) (map[string]string, error) {
	r, err := r.checked(dropped)
	if err != nil {
		return nil, err
	}
	metadata := map[string]string{
		methodKey: r.Method, pathKey: r.Path, queryKey: r.Query, headersKey: string(marshal(toText(r.Header))),
		originKey: r.Origin,
	}
	SetCaller(metadata, r.Caller)
	if r.Tag != "" {
		metadata[tagKey] = r.Tag
	}
	if r.IsHandshake {
		metadata[socketKey] = "1"
	}
	return metadata, nil
}

// SetCaller replaces the caller's address in the metadata of a request. The zero address removes it.
func SetCaller(metadata map[string]string, caller netip.Addr) {
	delete(metadata, callerKey)
	if caller.IsValid() {
		metadata[callerKey] = caller.String()
	}
}

// DecodeRequest returns the request that may be sent for a task with this metadata.
func DecodeRequest(metadata map[string]string) (Request, error) {
	r := Request{Method: metadata[methodKey], Path: metadata[pathKey], Query: metadata[queryKey], Origin: metadata[originKey]}
	r.Caller, _ = netip.ParseAddr(metadata[callerKey]) // any other text counts as unknown
	r.Tag, r.IsHandshake = TagIn(metadata), IsHandshake(metadata)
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
	passes := func(name string) bool { return passesIn(name) || r.IsHandshake && isOfHandshake(name) }
	r.Header, r.Caller = filter(r.Header, passes, dropped), r.Caller.WithZone("")
	if err := r.checkOverrides(); err != nil {
		return Request{}, err
	}
	if cookies := r.Header["Cookie"]; len(cookies) > 1 { // HTTP/1.1 allows only one such header
		r.Header.Set("Cookie", strings.Join(cookies, "; "))
	}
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
