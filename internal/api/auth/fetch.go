package auth

import (
	"context"
	"errors"
	"fmt"
	"io"
	"net/http"
	"net/url"
	"strings"
	"time"

	"reparto/internal/text/loopback"
)

const (
	// fetchTimeout is how long a fetch may take.
	fetchTimeout = 5 * time.Second
	// fetchPause is the least time between the starts of two fetches from one URL,
	// whether or not the first succeeded.
	fetchPause = 10 * time.Second
	// refresh is the time after which keys are fetched again. It limits how long a key
	// stays trusted that its issuer has withdrawn, unless fetching fails: then the old
	// keys stay in force.
	refresh = 10 * time.Minute
	// maxKeys is the maximum size of a key set, in bytes.
	maxKeys = 1 << 20
)

// fetched is the result of the last fetch from a URL.
type fetched struct {
	tried time.Time // when it began
	keys  keySet    // of the last fetch that succeeded
	// former are the keys that keys have replaced.
	former keySet
	err    error
}

// lacksKey reports whether an issuer is known to lack a key that a token named at the given
// time. If the keys were fetched before that, the issuer may have added it since.
func (d *Directory) lacksKey(url, id string, at time.Time) bool {
	d.mu.Lock()
	defer d.mu.Unlock()
	f := d.fetches[url]
	return f != nil && (!f.tried.Before(at) || f.keys.byID[id] != nil || f.former.byID[id] != nil)
}

// fetch fetches the keys from the URL and puts them in force, unless the last fetch was
// less than fetchPause ago. Concurrent calls share one fetch.
func (d *Directory) fetch(ctx context.Context, url string, now time.Time) error {
	// The fetch continues if the first caller's ctx ends, because other callers may
	// wait for it. It takes at most fetchTimeout.
	done := d.flight.DoChan(url, func() (any, error) {
		return nil, d.fetchOnce(context.WithoutCancel(ctx), url, now)
	})
	select {
	case r := <-done:
		return r.Err
	case <-ctx.Done():
		return ctx.Err()
	}
}

func (d *Directory) fetchOnce(ctx context.Context, url string, now time.Time) error {
	d.mu.Lock()
	before := d.fetches[url]
	if before == nil {
		before = &fetched{}
	}
	if now.Sub(before.tried) < fetchPause {
		d.mu.Unlock()
		return before.err
	}
	d.fetches[url] = &fetched{now, before.keys, before.former, before.err}
	d.mu.Unlock()

	ctx, cancel := context.WithTimeout(ctx, fetchTimeout)
	defer cancel()
	keys, err := d.get(ctx, url)

	d.mu.Lock()
	defer d.mu.Unlock()
	after := &fetched{tried: now, keys: keys, former: before.former, err: err}
	if err != nil {
		after.keys = before.keys
	}
	d.fetches[url] = after
	switch {
	case err != nil && (before.err == nil || before.err.Error() != err.Error()):
		d.opt.Log.Error("an issuer's keys can't be fetched; those from before stay in force", "url", url, "error", err)
	case err == nil && before.err != nil:
		d.opt.Log.Info("an issuer's keys can be fetched again", "url", url)
	}
	if err == nil && keys.sum != before.keys.sum {
		after.former = before.keys
		r := *d.state.Load().rules
		d.replace(&r)
		d.opt.Log.Info("an issuer's keys changed", "url", url, "keys", len(keys.byID))
	}
	return err
}

// replace puts rules in force, together with the keys already fetched for them. The
// caller holds d.mu.
func (d *Directory) replace(r *rules) {
	issuers := make(map[string]*issuer, len(r.issuers))
	for name, i := range r.issuers {
		if f := d.fetches[i.url]; f != nil {
			i = &issuer{i.name, i.audience, i.claim, i.groupsClaim, i.url, f.keys}
		}
		issuers[name] = i
	}
	r.issuers = issuers
	old := d.state.Swap(newState(r))
	close(old.changed)
}

// due returns the URLs from which keys should be fetched now.
func (d *Directory) due(now time.Time) []string {
	d.mu.Lock()
	defer d.mu.Unlock()
	var urls []string
	for _, i := range d.state.Load().issuers {
		if i.url == "" {
			continue
		}
		f, pause := d.fetches[i.url], refresh
		if f != nil && f.err != nil {
			pause = fetchPause
		}
		if f == nil || now.Sub(f.tried) >= pause {
			urls = append(urls, i.url)
		}
	}
	return urls
}

// newClient returns a client that follows only redirects to the same host.
func newClient() *http.Client {
	return &http.Client{
		Transport: newTransport(nil),
		CheckRedirect: func(r *http.Request, via []*http.Request) error {
			from := via[0].URL
			switch {
			case len(via) > 3:
				return errors.New("redirected too often")
			case r.URL.Scheme != "https" || !strings.EqualFold(r.URL.Hostname(), from.Hostname()):
				return fmt.Errorf("it redirects to %s://%.200s; only https of %s is followed: give the URL that has the keys",
					r.URL.Scheme, r.URL.Host, from.Hostname())
			}
			return nil
		},
	}
}

func (d *Directory) get(ctx context.Context, url string) (keySet, error) {
	req, err := http.NewRequestWithContext(ctx, http.MethodGet, url, nil)
	if err != nil {
		return keySet{}, err
	}
	resp, err := d.state.Load().sources[url].do(*d.client, req)
	if err != nil {
		return keySet{}, err
	}
	defer resp.Body.Close()
	if resp.StatusCode != http.StatusOK {
		return keySet{}, fmt.Errorf("get %s: %s", url, resp.Status)
	}
	text, err := io.ReadAll(io.LimitReader(resp.Body, maxKeys+1))
	if err == nil && len(text) > maxKeys {
		err = fmt.Errorf("more than %d bytes", maxKeys)
	}
	if err != nil {
		return keySet{}, fmt.Errorf("get %s: %w", url, err)
	}
	keys, err := parseKeys(text, false)
	if err != nil {
		return keySet{}, fmt.Errorf("what %s answers %w", url, err)
	}
	return keys, nil
}

// checkKeysURL rejects URLs with content that others could change: with keys of their
// own, they could impersonate any principal.
func checkKeysURL(s string) error {
	u, err := url.Parse(s)
	switch {
	case err != nil || u.Hostname() == "" || u.Scheme != "https" && u.Scheme != "http":
		return fmt.Errorf("is no URL of the web; want one such as https://id.example.com/keys")
	case u.User != nil:
		return errors.New("has a name or password in it, which would show in logs; give a URL without")
	case u.Scheme == "http" && !loopback.IsHost(u.Hostname()):
		return fmt.Errorf("is %.200q; want https, as keys come from another machine", s)
	}
	return nil
}
