package httpport

import (
	"cmp"
	"fmt"
	"net/http"
	"net/url"
	"slices"
	"strings"

	"google.golang.org/grpc/codes"
	"google.golang.org/protobuf/reflect/protoreflect"

	"reparto/gen/reason"
	"reparto/internal/api"
	"reparto/internal/text/clip"
	"reparto/internal/text/parse"
)

// headerPrefix begins the names of the headers that a route must know.
const headerPrefix = "Reparto-"

// anyName ends a name that stands for all headers with its beginning.
const anyName = "NAME"

// names are the options of a route. A request with another Reparto- header, or with a query parameter
// that resembles one of ours, is refused, because its sender expects an effect. Other parameters,
// such as those that bypass a cache, are ignored.
type names struct {
	headers []string // without headerPrefix
	query   []string
	// aliases are further query parameters. Names that resemble them are not refused.
	aliases []string
	// instead continues an error, if the options of the route are elsewhere.
	instead string
	// misplaced are further names that a sender may take for query parameters of the route.
	misplaced []string
	// foreign is called for each query parameter that is ignored. Default: none.
	foreign func(name string)
}

func (n names) check(r *http.Request) error {
	for name := range r.Header {
		isOption := strings.HasPrefix(name, headerPrefix) || strings.HasPrefix(name, "Reparto_")
		if isOption && name != ownAuthorization && !n.hasHeader(name) {
			return badHeader(clip.Head(name, 100), "this request has no such header"+n.headerAdvice(name[len(headerPrefix):]))
		}
	}
	return n.checkQuery(r)
}

func (n names) hasHeader(name string) bool {
	name, ours := strings.CutPrefix(name, headerPrefix)
	return ours && slices.ContainsFunc(n.headers, func(known string) bool {
		prefix, open := strings.CutSuffix(known, anyName)
		return open && strings.HasPrefix(name, prefix) || strings.EqualFold(name, known)
	})
}

func (n names) headerAdvice(name string) string {
	if near := parse.Nearest(name, n.headers); near != "" {
		return "; is " + headerPrefix + near + " meant?"
	}
	if near := parse.Nearest(name, n.query); near != "" {
		return "; is the query parameter " + near + " meant?"
	}
	if len(n.headers) > 0 {
		return "; it has " + headerPrefix + strings.Join(n.headers, ", -")
	}
	return n.instead
}

func (n names) checkQuery(r *http.Request) error {
	if r.URL.RawQuery == "" {
		return nil
	}
	if strings.Count(r.URL.RawQuery, "&") >= maxParameters {
		return badParameter("query", fmt.Sprintf("has more than %d parameters", maxParameters))
	}
	ours := slices.Concat(n.query, n.headers, n.misplaced)
	for pair := range strings.SplitSeq(r.URL.RawQuery, "&") {
		_, malformed := url.ParseQuery(pair) // URL.Query omits such a pair
		for part := range strings.SplitSeq(pair, ";") {
			name, _, _ := strings.Cut(part, "=")
			if plain, err := url.QueryUnescape(name); err == nil {
				name = plain
			}
			switch known := slices.Contains(n.query, name); {
			case known && malformed != nil:
				return badParameter("query", fmt.Sprintf("%v; write %% as %%25 and ; as %%3B", malformed))
			case known || name == "" || slices.Contains(n.aliases, name):
			case resembles(name, ours):
				return badParameter(fmt.Sprintf("%.100q", name), "this request has no such query parameter"+n.queryAdvice(name))
			case n.foreign != nil:
				n.foreign(name)
			}
		}
	}
	return nil
}

// maxParameters is the most parameters that net/url reads. It drops all of a longer query.
const maxParameters = 10_000

func (n names) queryAdvice(name string) string {
	if near := parse.Suggestion(name, n.query); near != "" {
		return near
	}
	if near := parse.Nearest(name, n.headers); near != "" {
		return "; is the header " + headerPrefix + near + " meant?"
	}
	if len(n.query) > 0 && n.instead == "" {
		return "; it has " + strings.Join(n.query, ", ")
	}
	return n.instead
}

func badParameter(name, problem string) error {
	return api.NewRefusal(codes.InvalidArgument, reason.Query, name+": "+problem)
}

// maxQuoted is the longest value that connect may repeat in an error, in bytes.
const maxQuoted = 256

// connectQuery are the parameters of a call by GET.
var connectQuery = []string{"message", "encoding", "base64", "compression", "connect"}

// checkCall returns the check of a request for an RPC with this message.
func checkCall(request protoreflect.MessageDescriptor) func(*http.Request) error {
	const instead = "; the options of this call are fields of its message"
	post := names{instead: instead, misplaced: fieldNames(request)}
	if request.Fields().ByName("dry_run") != nil && request.Fields().ByName("filter") != nil {
		// A bulk call; these are conditions at other doors
		post.misplaced = append(post.misplaced, "older_than", "newer_than", "worker", "parent")
	}
	get := names{instead: instead, query: connectQuery, misplaced: post.misplaced}
	return func(r *http.Request) error {
		if r.Method == http.MethodGet {
			return cmp.Or(get.check(r), checkConnect(r))
		}
		return cmp.Or(post.check(r), checkConnect(r))
	}
}

// fieldNames returns the names of the fields of a request, and of the contract's messages in
// it.
func fieldNames(m protoreflect.MessageDescriptor) []string {
	var all []string
	for i := range m.Fields().Len() {
		f := m.Fields().Get(i)
		all = append(all, string(f.Name()))
		if in := f.Message(); in != nil && !f.IsMap() && in.ParentFile().Package() == m.ParentFile().Package() {
			all = append(all, fieldNames(in)...)
		}
	}
	return all
}

// checkConnect refuses the values that connect would repeat in an error, if they are long.
func checkConnect(r *http.Request) error {
	tooLong := func(value string) string {
		return fmt.Sprintf("has %d bytes; at most %d are allowed", len(value), maxQuoted)
	}
	for _, name := range []string{"Content-Encoding", "Connect-Content-Encoding", "Connect-Protocol-Version", "Connect-Timeout-Ms", "Grpc-Encoding", "Grpc-Timeout"} {
		if value := r.Header.Get(name); len(value) > maxQuoted {
			return badHeader(name, tooLong(value))
		}
	}
	if len(r.URL.RawQuery) > maxQuoted {
		query := r.URL.Query()
		for _, name := range connectQuery[1:] {
			if value := query.Get(name); len(value) > maxQuoted {
				return badParameter(name, tooLong(value))
			}
		}
	}
	return nil
}
