package forward

import (
	"errors"
	"net/http"
	"slices"
	"strings"
	"testing"
)

var (
	ownAddresses = []string{
		"/http/llm", "/http/llm?a", "/http/llm/a%2Fb?next=/../c#d", "https://balancer.test/http/llm/a",
		"https://other.test/console/", "//other.test/", "https://balancer.test:9000/bucket", "app://callback", "http://[::1]:9/",
	}
	forbiddenAddresses = []string{
		"", "a", "../../console/", "/console/", "/http/llm2/", "/http/llm/../../console/", "/http/llm/%2e%2E/a", `/http/llm/..\a`,
		"https://balancer.test/v1/tasks", "http://BALANCER.test:0443/v1/tasks", "//balancer.test/console/", "///balancer.test/",
		`/\balancer.test/`, "https:/console/", "https:console", "https://user@balancer.test/", "/http/llm/.\t./.\t./a",
		`https://balancer.test\@other.test/`, "https://b%61lancer.test/", "https://\xef\xbd\x82alancer.test/", "http://0x7f.1/",
		"http://2130706433/", "http://[0::1]/", " //balancer.test/",
	}
)

func decoded(status int, name string, values ...string) (Head, error) {
	return DecodeHead(marshal(Head{Status: status, Header: toText(http.Header{name: slices.Clone(values)})}), public)
}

func TestDecodeHead_AddressOfTheFunctionOrAnotherSite_Passes(t *testing.T) {
	for _, address := range ownAddresses {
		for name, value := range map[string]string{"Location": address, "Content-Location": address, "Link": "<" + address + `>; rel="next"`} {
			if got, err := decoded(307, name, value); err != nil || got.Header.Get(name) != value {
				t.Errorf("%s: %s becomes %v, %v", name, value, got, err)
			}
		}
	}
}

func TestDecodeHead_OtherAddressOfTheBalancer_IsAnErrorIfTheCallerNeedsIt(t *testing.T) {
	for _, address := range forbiddenAddresses {
		for _, c := range []struct {
			status      int
			name, value string
			isNeeded    bool
		}{
			{301, "Location", address, true}, {302, "Location", address, true}, {303, "Location", address, true},
			{307, "Location", address, true}, {308, "Location", address, true}, {200, "Link", "<" + address + ">;rel=Next", true},
			{201, "Location", address, looksMapped(address)}, {307, "Content-Location", address, looksMapped(address)},
			{200, "Link", "<" + address + ">; rel=help", false},
		} {
			got, err := decoded(c.status, c.name, c.value)
			if _, isRefused := errors.AsType[*AddressError](err); isRefused != c.isNeeded || got.Header[c.name] != nil {
				t.Errorf("%d with %s: %q becomes %v, %v", c.status, c.name, c.value, got, err)
			}
		}
	}
}

func looksMapped(address string) bool { return strings.HasPrefix(address, "/http/llm/") }

func TestDecodeHead_Links_KeepTheirParametersAndLoadNothing(t *testing.T) {
	const first, last = `</http/llm/?a=1,2>; rel="next"; title="a, \"<b>\""`, `<https://other.test/>;rel=next; title="manifest 2"`
	got, err := decoded(200, "Link", first+`,</http/llm/a.js>; rel="alternate pre\load", `+last, "</http/llm/>; REL=Preconnect", "none")
	if want := []string{first + ", " + last}; err != nil || !slices.Equal(got.Header["Link"], want) {
		t.Errorf("got %q, %v; want %q", got.Header["Link"], err, want)
	}
}

func TestMapAddresses_EachHeader_ChangesOnlyTheAddresses(t *testing.T) {
	h := Head{Header: http.Header{"Location": {"a"}, "Content-Location": {"b"}, "Link": {`<c>; title="d, <e>", <f>; rel=g`, "<h>"}}}
	h.MapAddresses(strings.ToUpper)
	got := strings.Join(slices.Concat(h.Header["Location"], h.Header["Content-Location"], h.Header["Link"]), " | ")
	if want := `A | B | <C>; title="d, <e>", <F>; rel=g | <H>`; got != want {
		t.Errorf("got %s; want %s", got, want)
	}
}

func TestDecodeHead_LinkToAPageWithMore_PassesOrIsAnError(t *testing.T) {
	const page = "</http/llm/?page=2>"
	for parameters, want := range map[string]string{
		`; rel="next prefetch"`:                        `; rel="next"`,
		`;REL = "Prerender next last"; results="true"`: `;REL = "next last"; results="true"`,
		`; rel=next; type="image/x icon"; as=manifest`: `; rel=next; type="image/x icon"; as=manifest`,
		`; rel=next; rel=preload`:                      "",
		`; rel=next; title="a; rel=preload"`:           "",
	} {
		got, err := decoded(200, "Link", page+parameters)
		refusal, isRefused := errors.AsType[*AddressError](err)
		if want == "" && isRefused && refusal.IsBelow || err == nil && got.Header.Get("Link") == page+want {
			continue
		}
		t.Errorf("%s becomes %v, %v; want %q", parameters, got.Header["Link"], err, want)
	}
}
