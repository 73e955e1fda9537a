package auth

import (
	"bytes"
	"context"
	"errors"
	"io"
	"log/slog"
	"net/http"
	"net/http/httptest"
	"path/filepath"
	"strings"
	"sync"
	"sync/atomic"
	"testing"
	"testing/synctest"
	"time"
)

// publisher is an issuer's server. It gives the configured answer and counts the
// requests.
type publisher struct {
	mu     sync.Mutex
	status int
	keys   string
	hits   atomic.Int32
}

func (p *publisher) say(status int, keys string) {
	p.mu.Lock()
	defer p.mu.Unlock()
	p.status, p.keys = status, keys
}

func (p *publisher) ServeHTTP(w http.ResponseWriter, _ *http.Request) {
	p.hits.Add(1)
	p.mu.Lock()
	defer p.mu.Unlock()
	w.WriteHeader(p.status)
	_, _ = io.WriteString(w, p.keys)
}

// RoundTrip answers without a network, for tests that use synctest's clock.
func (p *publisher) RoundTrip(r *http.Request) (*http.Response, error) {
	answer := httptest.NewRecorder()
	p.ServeHTTP(answer, r)
	return answer.Result(), nil
}

// openURL returns a Directory with a single issuer, which publishes its keys at the
// URL.
func openURL(t *testing.T, url string, log io.Writer) *Directory {
	t.Helper()
	text := strings.Replace(oneIssuer, "jwks_file: keys.json", `jwks_url: "`+url+`"`, 1)
	d, err := Open(write(t, t.TempDir(), "auth.yaml", text), Options{Log: slog.New(slog.NewTextHandler(log, nil))})
	if err != nil {
		t.Fatal(err)
	}
	return d
}

func TestFetch_IssuerFails_Recovers(t *testing.T) {
	k, p := newKeys(t), &publisher{status: http.StatusServiceUnavailable}
	server := httptest.NewServer(p)
	defer server.Close()
	var log bytes.Buffer
	d := openURL(t, server.URL, &log)
	es, next := Credentials{Token: k.sign(t, "es", nil)}, Credentials{Token: k.sign(t, "new", nil)}
	for _, step := range []struct {
		after time.Duration
		keys  string // if not empty: the keys that the issuer publishes from now on
		what  string
		c     Credentials
		want  string
		hits  int32 // in all
	}{
		{0, "", "no keys yet", es, "ISSUER_UNREACHABLE: try again in 10s", 1},
		{9 * time.Second, "", "not asked again yet", es, "ISSUER_UNREACHABLE: ", 1},
		{10 * time.Second, "", "asked again, in vain", es, "ISSUER_UNREACHABLE: ", 2},
		{11 * time.Second, k.set(t, "es"), "there, and not asked yet", es, "ISSUER_UNREACHABLE: ", 2},
		{20 * time.Second, "", "fetched", es, "shop", 3},
		{21 * time.Second, "", "an unknown key, too soon", next, "ISSUER_UNREACHABLE: did not have", 3},
		{30 * time.Second, "", "an unknown key", next, "BAD_TOKEN: does not have", 4},
		{31 * time.Second, k.set(t, "new"), "a key in force is not asked for", es, "shop", 4},
		{32 * time.Second, "", "the new key, too soon", next, "ISSUER_UNREACHABLE: did not have", 4},
		{40 * time.Second, "", "the new key", next, "shop", 5},
		{41 * time.Second, "", "the old key, which is gone", es, "BAD_TOKEN: does not have", 5},
	} {
		if step.keys != "" {
			p.say(http.StatusOK, step.keys)
		}
		changed := d.Changed()
		before := d.state.Load().issuers[theIssuer].keys.sum
		expect(t, step.what, principalOf(t, d, noon.Add(step.after), step.c), step.want)
		if hits := p.hits.Load(); hits != step.hits {
			t.Errorf("%s: the issuer was asked %d times; want %d", step.what, hits, step.hits)
		}
		select {
		case <-changed:
			if before == d.state.Load().issuers[theIssuer].keys.sum {
				t.Errorf("%s: the same keys are a change", step.what)
			}
		default:
			if before != d.state.Load().issuers[theIssuer].keys.sum {
				t.Errorf("%s: other keys are no change", step.what)
			}
		}
	}
	if n := strings.Count(log.String(), "can't be fetched"); n != 1 || !strings.Contains(log.String(), "503 Service Unavailable") {
		t.Errorf("logged %d times: %s", n, &log)
	}
	if n := strings.Count(log.String(), "can be fetched again"); n != 1 {
		t.Errorf("its recovery is logged %d times: %s", n, &log)
	}
}

// TestFetch_Reload_KeepsKeys: after a reload, keys that were fetched before are still
// used, even if the issuer can't be reached.
func TestFetch_Reload_KeepsKeys(t *testing.T) {
	k, p := newKeys(t), &publisher{status: http.StatusOK}
	p.keys = k.set(t, "es")
	server := httptest.NewServer(p)
	defer server.Close()
	d := openURL(t, server.URL, io.Discard)
	es, stranger := Credentials{Token: k.sign(t, "es", nil)}, Credentials{Token: k.sign(t, "stranger", nil)}
	expect(t, "before", principalOf(t, d, noon, es), "shop")
	p.say(http.StatusBadGateway, "")
	expect(t, "an unknown key", principalOf(t, d, noon.Add(fetchPause), stranger), "ISSUER_UNREACHABLE: try again")
	text, err := readFile(d.path)
	if err != nil {
		t.Fatal(err)
	}
	write(t, filepath.Dir(d.path), "auth.yaml", strings.Replace(string(text), "name: shop", "name: store", 1))
	d.lookAgain()
	d.lookAgain()
	expect(t, "after", principalOf(t, d, noon.Add(fetchPause), es), "store")
	if n := p.hits.Load(); n != 2 {
		t.Errorf("the issuer was asked %d times", n)
	}
	p.say(http.StatusOK, k.set(t, "es"))
	changed := d.Changed()
	expect(t, "the same keys again", principalOf(t, d, noon.Add(2*fetchPause), stranger), "BAD_TOKEN: does not have")
	select {
	case <-changed:
		t.Error("the same keys are a change")
	default:
	}
}

// TestFetch_InvalidTokens_CauseNoRequest: a caller without a valid token can't cause requests
// to an issuer, and does not wait.
func TestFetch_InvalidTokens_CauseNoRequest(t *testing.T) {
	k, p := newKeys(t), &publisher{status: http.StatusOK}
	server := httptest.NewServer(p)
	defer server.Close()
	d := openURL(t, server.URL, io.Discard)
	for _, token := range []string{
		"x", "a.b.c", "..", unsigned(t, k, `{"alg":"none","kid":"es"}`, ""), unsigned(t, k, `{"alg":"ES256"}`, "AAAA"),
		k.sign(t, "es", map[string]any{"exp": noon.Unix() - 1}), k.sign(t, "es", map[string]any{"exp": nil}),
		k.sign(t, "es", map[string]any{"aud": "x"}), k.sign(t, "es", map[string]any{"iss": "x"}), k.sign(t, "es", map[string]any{"nbf": noon.Unix() + 60}),
	} {
		if got := principalOf(t, d, noon, Credentials{Token: token}); !strings.HasPrefix(got, BadToken) && !strings.HasPrefix(got, TokenExpired) {
			t.Errorf("%s: %s", token, got)
		}
	}
	if n := p.hits.Load(); n != 0 {
		t.Errorf("the issuer was asked %d times", n)
	}
}

// waiting is a server that delays each answer until the test allows it.
type waiting struct {
	publisher
	asked, answer chan struct{}
}

func (w *waiting) RoundTrip(r *http.Request) (*http.Response, error) {
	w.asked <- struct{}{}
	select {
	case <-w.answer:
		return w.publisher.RoundTrip(r)
	case <-r.Context().Done():
		return nil, r.Context().Err()
	}
}

// inBubble runs a test inside synctest, with an issuer that delays its answers.
func inBubble(t *testing.T, test func(t *testing.T, k keys, d *Directory, w *waiting)) {
	k := newKeys(t)
	synctest.Test(t, func(t *testing.T) {
		w := &waiting{asked: make(chan struct{}, 100), answer: make(chan struct{})}
		w.say(http.StatusOK, k.set(t, "es"))
		d := openURL(t, "https://id.example.com/keys", io.Discard)
		d.client.Transport = w
		test(t, k, d, w)
	})
}

func TestFetch_ConcurrentCalls_ShareOneRequest(t *testing.T) {
	inBubble(t, func(t *testing.T, k keys, d *Directory, w *waiting) {
		es := Credentials{Token: k.sign(t, "es", nil)}
		first, leave := context.WithCancel(t.Context())
		left := make(chan error)
		go func() {
			_, err := d.identify(first, noon, es)
			left <- err
		}()
		<-w.asked
		var others sync.WaitGroup
		for range 10 {
			others.Go(func() {
				id, err := d.identify(t.Context(), noon, es)
				if err != nil || id.Principal.Name != "shop" {
					t.Errorf("got %v", err)
				}
			})
		}
		synctest.Wait()
		leave() // the first caller leaves; the others still get their answer
		if err := <-left; !errors.Is(err, context.Canceled) {
			t.Errorf("who left got %v", err)
		}
		close(w.answer)
		others.Wait()
		if n := w.hits.Load(); n != 1 || len(w.asked) != 0 {
			t.Errorf("the issuer was asked %d times, and %d without an answer", n, len(w.asked))
		}
	})
}

func TestFetch_HangingIssuer_TimesOut(t *testing.T) {
	inBubble(t, func(t *testing.T, k keys, d *Directory, w *waiting) {
		start := time.Now()
		expect(t, "an issuer that hangs", principalOf(t, d, noon, Credentials{Token: k.sign(t, "es", nil)}), "ISSUER_UNREACHABLE: try again")
		if took := time.Since(start); took != fetchTimeout {
			t.Errorf("it took %v; want %v", took, fetchTimeout)
		}
		ctx, cancel := context.WithTimeout(t.Context(), time.Second)
		defer cancel()
		start = time.Now()
		if _, err := d.identify(ctx, noon.Add(time.Minute), Credentials{Token: k.sign(t, "es", nil)}); !errors.Is(err, context.DeadlineExceeded) || time.Since(start) != time.Second {
			t.Errorf("with a second's time: got %v after %v", err, time.Since(start))
		}
		time.Sleep(fetchTimeout) // inside the bubble: the fetch continues until now
	})
}

// TestRun_Issuers_AreFetched: Run fetches keys at its start, then every ten minutes, and every ten
// seconds while fetching fails.
func TestRun_Issuers_AreFetched(t *testing.T) {
	inBubble(t, func(t *testing.T, k keys, d *Directory, w *waiting) {
		close(w.answer)
		w.say(http.StatusNotFound, "")
		ctx, stop := context.WithCancel(t.Context())
		ended := make(chan error)
		go func() { ended <- d.Run(ctx) }()
		start := time.Now()
		at := func(when time.Duration, hits int32, want string) {
			t.Helper()
			time.Sleep(time.Until(start.Add(when))) // inside the bubble
			synctest.Wait()
			if n := w.hits.Load(); n != hits {
				t.Errorf("after %v the issuer was asked %d times; want %d", when, n, hits)
			}
			now := time.Now()
			token := k.sign(t, "es", map[string]any{"iat": nil, "exp": now.Add(time.Hour).Unix()})
			expect(t, when.String(), principalOf(t, d, now, Credentials{Token: token}), want)
		}
		at(time.Millisecond, 1, "ISSUER_UNREACHABLE: try again")
		at(9*time.Second, 1, "ISSUER_UNREACHABLE: try again")
		w.say(http.StatusOK, k.set(t, "es"))
		at(11*time.Second, 2, "shop")
		w.say(http.StatusNotFound, "")
		at(9*time.Minute, 2, "shop")
		at(10*time.Minute+11*time.Second, 3, "shop") // the fetch fails, so the old keys stay in force
		w.say(http.StatusOK, k.set(t, "new"))
		changed := d.Changed()
		at(10*time.Minute+25*time.Second, 4, "BAD_TOKEN: does not have")
		<-changed
		stop()
		if err := <-ended; err != nil {
			t.Errorf("Run ended with %v", err)
		}
	})
}

func TestFetch_InvalidAnswers_AreRefused(t *testing.T) {
	for path, want := range map[string]string{
		"/large": "more than 1048576 bytes",
		"/gone":  "404 Not Found",
		"/page":  "answers is no JSON Web Key Set",
	} {
		mux := http.NewServeMux()
		mux.HandleFunc("/large", func(w http.ResponseWriter, _ *http.Request) { _, _ = w.Write(make([]byte, maxKeys+1)) })
		mux.HandleFunc("/page", func(w http.ResponseWriter, _ *http.Request) { _, _ = io.WriteString(w, "<html>") })
		server := httptest.NewServer(mux)
		d := openURL(t, server.URL+path, io.Discard)
		if _, err := d.get(t.Context(), server.URL+path); err == nil || !strings.Contains(err.Error(), want) {
			t.Errorf("%s: got %v, want %q", path, err, want)
		}
		server.Close()
	}
}

// redirecting answers each URL with keys or with a redirect to another URL.
type redirecting struct{ keys, to map[string]string }

func (r redirecting) RoundTrip(req *http.Request) (*http.Response, error) {
	answer := httptest.NewRecorder()
	if to := r.to[req.URL.String()]; to != "" {
		http.Redirect(answer, req, to, http.StatusFound)
	} else {
		_, _ = io.WriteString(answer, r.keys[req.URL.String()])
	}
	return answer.Result(), nil
}

func TestFetch_Redirect_OnlyToHTTPSOfSameHost(t *testing.T) {
	const first = "https://id.example.com/keys"
	keys := newKeys(t).set(t, "es")
	for to, want := range map[string]string{
		"https://id.example.com/v2/keys":     "",
		"https://ID.example.com:8443/keys":   "",
		"http://id.example.com/keys":         "only https of id.example.com is followed",
		"https://evil.example.com/keys":      "only https of id.example.com is followed",
		"https://id.example.com.evil/keys":   "only https of id.example.com is followed",
		"https://id.example.com@evil/keys":   "only https of id.example.com is followed",
		"http://127.0.0.1:9090/keys":         "only https of id.example.com is followed",
		"http://169.254.169.254/latest/meta": "only https of id.example.com is followed",
		first:                                "redirected too often",
	} {
		d := openURL(t, first, io.Discard)
		d.client.Transport = redirecting{map[string]string{to: keys}, map[string]string{first: to}}
		_, err := d.get(t.Context(), first)
		if want == "" && err != nil || want != "" && (err == nil || !strings.Contains(err.Error(), want)) {
			t.Errorf("to %s: got %v, want %q", to, err, want)
		}
	}
}

func TestFetch_URLOfKeys_IsChecked(t *testing.T) {
	for url, good := range map[string]bool{
		"https://id.example.com/keys": true, "http://127.0.0.1:8080/keys": true, "http://[::1]/keys": true, "http://localhost/keys": true, "http://127.8.9.1": true,
		"http://id.example.com/keys": false, "http://localhost.example.com": false, "http://10.0.0.1": false, "ftp://a": false, "https://": false, "keys": false, "https://a:b@c": false, "::": false,
	} {
		if err := checkKeysURL(url); (err == nil) != good {
			t.Errorf("%s: got %v", url, err)
		}
	}
}
