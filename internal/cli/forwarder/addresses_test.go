package forwarder

import (
	"net/http"
	"testing"

	"reparto/internal/wire/forward"
)

func TestTranslate_Location(t *testing.T) {
	const v1, root = "http://127.0.0.1:8000/v1", "http://127.0.0.1:8000"
	for _, c := range []struct {
		url           string
		status        int
		address, want string
	}{
		{v1, 307, v1 + "/items/?a=%zz#end", "/http/app/items/?a=%zz#end"},
		{v1, 307, "/v1", "/http/app"},
		{v1, 307, "next%2Fone", "/http/app/list/next%2Fone"},
		{v1, 307, "?page=2", "/http/app/list/all?page=2"},
		{v1, 307, "../a", "/http/app/a"},
		{v1, 307, "//localhost:8000/v1/a", "/http/app/a"},
		{v1, 307, "http://0.0.0.0:8000/v1/a", "/http/app/a"},
		{v1, 307, "https://127.0.0.1:8000/v1/a", "/http/app/a"},       // it reads only X-Forwarded-Proto
		{v1, 307, "https://Public.test:443/v1/a", "/http/app/a"},      // also X-Forwarded-Host
		{v1, 307, "https://public.test/http/app/v1/a", "/http/app/a"}, // also X-Forwarded-Prefix
		{v1, 307, "https://public.test/http/app/a", "/http/app/a"},
		{root, 307, "/", "/http/app/"},
		{root, 307, "/http/app/a", "/http/app/a"},
		{root, 307, "/http/apple", "/http/app/http/apple"},
		{"unix:/run/app.sock", 307, "http://localhost/a", "/http/app/a"},
		{v1, 201, v1 + "/items/7", "https://public.test/http/app/items/7"},
		{v1, 201, "/v1/items/7", "/http/app/items/7"},
		// Escapes stay, also beside characters that lack theirs.
		{v1, 307, "/v1/a%2Fb/año 1|2", "/http/app/a%2Fb/a%C3%B1o%201%7C2"},
		{v1, 307, "a%3Bb{c}?q=a b#x%2Fy z", "/http/app/list/a%3Bb%7Bc%7D?q=a b#x%2Fy z"},
		{v1, 307, "/v1/a%2Fb\xff", "/http/app/a%2Fb%FF"},
		{v1, 307, "?#", "/http/app/list/all?#"},
		{v1, 307, "#end", "/http/app/list/all?page=1#end"},
		// Beside the URL, only the path remains.
		{v1, 307, root + "//http/app/a", "/"},
		{v1, 307, root + "/v10?key=secret", "/v10"},
		{v1, 307, "../../admin", "/admin"},
		{v1, 307, root + "//other.test/", "/other.test/"},
		{v1 + "/", 307, "/v1", "/v1"},
		// Other sites.
		{v1, 307, "http://127.0.0.1:9000/v1/a", "http://127.0.0.1:9000/v1/a"},
		{v1, 307, "https://other.test/v1/a", "https://other.test/v1/a"},
		{v1, 307, "app://callback", "app://callback"},
	} {
		s, err := Parse("app=" + c.url)
		if err != nil {
			t.Fatal(err)
		}
		head := forward.Head{Status: c.status, Header: http.Header{"Location": {c.address}}}
		addresses{s, forward.Request{Path: "/list/all", Query: "page=1", Origin: "https://public.test"}}.translate(head)
		if got := head.Header.Get("Location"); got != c.want {
			t.Errorf("%d with %s from %s becomes %s; want %s", c.status, c.address, c.url, got, c.want)
		}
	}
}
