package method

import (
	"maps"
	"reflect"
	"regexp"
	"strings"
	"testing"
	"unicode/utf8"
)

func TestService(t *testing.T) {
	for function, want := range map[string]string{
		"/a.B/C": "a.B", "/B/C": "B", "/grpc.testing.T/C": "grpc.testing.T",
		"a.B/C": "", "/a.B": "", "/a.B/": "", "//C": "", "/a/b/c": "", "/reparto.v1.TaskService/Submit": "",
	} {
		if got, ok := Service(function); got != want || ok != (want != "") {
			t.Errorf("%s: %q, %v; want %q", function, got, ok, want)
		}
	}
}

func TestEncodeRequest_Keys_AreThoseOfTheContract(t *testing.T) {
	md := map[string][]string{"a": {"1", "\n", "2"}, "b-bin": {"\xff"}, "traceparent": {"t"}}
	for _, name := range []string{":authority", "grpc-timeout", "reparto-authorization", "user-agent", "te", "content-type", Principal, "a#3"} {
		md[name] = []string{"x"}
	}
	if got, want := EncodeRequest(md), (map[string]string{"rpc:a": "1", "rpc:a#2": "2", "rpc:b-bin": "/w", "traceparent": "t"}); !maps.Equal(got, want) {
		t.Errorf("got %q, want %q", got, want)
	}
}

var validName, validValue = regexp.MustCompile(`^[0-9a-z_.-]+$`), regexp.MustCompile(`^[ -~]*$`)

// FuzzMetadata: valid metadata survives the mapping, no client can name the principal, and
// whatever a worker sends becomes valid metadata.
func FuzzMetadata(f *testing.F) {
	for _, name := range []string{"a", "a-bin", "a#2", "A", "", ":path", Principal, "grpc-status"} {
		f.Add(name, "AQ==||\xff\n")
		f.Add(name, strings.Repeat("x|y|", 6))
	}
	f.Fuzz(func(t *testing.T, name, joined string) {
		values := strings.Split(joined, "|")
		md := map[string][]string{"x-" + name: values}
		if validName.MatchString(name) && !strings.HasPrefix(name, "accel-") && (binary(name) || validValue.MatchString(joined)) {
			if m := Encode(nil, Trailer, md); !reflect.DeepEqual(Decode(m, Trailer), md) || Decode(m, Header) != nil || !reflect.DeepEqual(DecodeRequest(EncodeRequest(md)), md) {
				t.Errorf("%q does not survive as %q", md, m)
			}
		}
		for k, v := range EncodeRequest(map[string][]string{name: values}) {
			if !utf8.ValidString(k) || !utf8.ValidString(v) || strings.HasPrefix(k, Header+"reparto-") {
				t.Errorf("a task gets %q: %q", k, v)
			}
		}
		for k, all := range Decode(map[string]string{Header + name: values[0], Header + name + "#2": joined}, Header) {
			if !validName.MatchString(k) || k == "grpc-status" || !binary(k) && !validValue.MatchString(strings.Join(all, "")) {
				t.Errorf("a client gets %q: %q", k, all)
			}
		}
	})
}
