package s3

import (
	"fmt"
	"net/http"
	"net/http/httptest"
	"net/http/httputil"
	"net/url"
	"strings"
	"testing"
	"time"

	"reparto/internal/blob"
	"reparto/internal/blob/blobtest"
	"reparto/internal/test/testkit"
	"reparto/internal/test/testkit/servers"
)

// standIn returns the URL of a proxy that makes a real server behave like that of a provider. Like
// MinIO, it keeps the expiration of a lifecycle rule and drops the part that aborts uploads.
func standIn(t *testing.T, between middle) string {
	t.Helper()
	proxy := httputil.NewSingleHostReverseProxy(&url.URL{Scheme: "http", Host: servers.SharedS3(t).Address})
	transport := &http.Transport{DisableCompression: true}
	proxy.Transport = transport
	server := httptest.NewServer(http.HandlerFunc(func(w http.ResponseWriter, r *http.Request) {
		if r.URL.Query().Has("lifecycle") {
			fmt.Fprint(w, `<LifecycleConfiguration><Rule><Status>Enabled</Status><Expiration><Days>30</Days></Expiration></Rule></LifecycleConfiguration>`)
			return
		}
		between(w, r, proxy)
	}))
	t.Cleanup(func() { http.DefaultClient.CloseIdleConnections(); server.Close(); transport.CloseIdleConnections() })
	return server.URL
}

// behind returns a store in a new bucket behind a stand-in.
func behind(t *testing.T, between middle, publicEndpoint string) *Store {
	t.Helper()
	l, err := Parse(servers.SharedS3(t).Bucket(t))
	if err != nil {
		t.Fatal(err)
	}
	t.Setenv("AWS_ACCESS_KEY_ID", servers.S3AccessKey)
	t.Setenv("AWS_SECRET_ACCESS_KEY", servers.S3Secret)
	t.Setenv("AWS_EC2_METADATA_DISABLED", "true")
	location := "s3://" + l.Bucket + "?path-style=1&endpoint=" + standIn(t, between)
	if publicEndpoint != "" {
		location += "&public-endpoint=" + publicEndpoint
	}
	return at(t, location, time.Minute)
}

func unchanged(w http.ResponseWriter, r *http.Request, next http.Handler) { next.ServeHTTP(w, r) }

// refusing answers the requests that match with an error of S3.
func refusing(status int, code string, match func(*http.Request) bool) middle {
	return func(w http.ResponseWriter, r *http.Request, next http.Handler) {
		if match(r) {
			answer(status, code)(w, r, next)
		} else {
			next.ServeHTTP(w, r)
		}
	}
}

func google(w http.ResponseWriter, r *http.Request, next http.Handler) {
	r.Header.Set("Accept-Encoding", r.Header.Get("Accept-Encoding")+",gzip(gfe)")
	next.ServeHTTP(w, r)
}

var cloudflare = refusing(http.StatusNotImplemented, "NotImplemented", func(r *http.Request) bool {
	return r.URL.Query().Has("partNumber") && r.Header.Get("X-Amz-Checksum-Sha256") != ""
})

func TestCheck_Providers_PassAndLeaveNothing(t *testing.T) {
	for name, between := range map[string]middle{
		"MinIO": unchanged, "Google Cloud Storage": google, "Cloudflare R2": cloudflare,
		"no checksum algorithm": refusing(http.StatusNotImplemented, "NotImplemented", func(r *http.Request) bool {
			return r.Header.Get("X-Amz-Checksum-Algorithm") != ""
		}),
	} {
		t.Run(name, func(t *testing.T) {
			s := behind(t, between, "")
			if found := s.Check(t.Context(), time.Hour); len(found) > 0 {
				t.Errorf("%+v", found)
			}
			for left, err := range s.List(t.Context(), "") {
				t.Errorf("an object is left: %+v, %v", left, err)
			}
			for left, err := range s.Unfinished(t.Context()) {
				t.Errorf("an upload is left: %+v, %v", left, err)
			}
		})
	}
}

func TestUpload_ServerRefusesChecksumsOfParts_SendsThemWithout(t *testing.T) {
	testkit.Slow(t)
	s := behind(t, cloudflare, "")
	o, err := blob.Describe(blobtest.Zeros(blob.PartSize + 1))
	if err != nil {
		t.Fatal(err)
	}
	o.Key = "key"
	up, err := s.Upload(t.Context(), o, "", time.Hour)
	if err != nil {
		t.Fatal(err)
	}
	for _, p := range up.Parts {
		r, _ := http.NewRequestWithContext(t.Context(), http.MethodPut, p.URL, blobtest.Zeros(p.Size))
		r.ContentLength = p.Size
		for name, value := range p.Header {
			r.Header.Set(name, value)
		}
		got, err := http.DefaultClient.Do(r)
		if err != nil || got.Body.Close() != nil || got.StatusCode != http.StatusOK {
			t.Fatalf("%v, %v", got, err)
		}
	}
	if err := s.Complete(t.Context(), o, up.ID); err != nil {
		t.Error(err)
	}
}

func TestCheck_OneStepFails_NamesIt(t *testing.T) {
	denied := func(method, parameter string) middle {
		return refusing(http.StatusForbidden, "AccessDenied", func(r *http.Request) bool {
			return r.Method == method && r.URL.Query().Has(parameter)
		})
	}
	ignored := func(match func(*http.Request) bool) middle {
		return func(w http.ResponseWriter, r *http.Request, next http.Handler) {
			if !match(r) {
				next.ServeHTTP(w, r)
			}
		}
	}
	amazon := func(w http.ResponseWriter, r *http.Request, next http.Handler) {
		w.Header().Set("Server", "AmazonS3")
		next.ServeHTTP(w, r)
	}
	for name, c := range map[string]struct {
		between middle
		want    string
	}{
		"part":  {denied(http.MethodPut, "partNumber"), "upload in parts: AccessDenied"},
		"join":  {denied(http.MethodPost, "uploadId"), "upload in parts: AccessDenied"},
		"abort": {denied(http.MethodDelete, "uploadId"), "upload in parts: AccessDenied"},
		"list":  {ignored(func(r *http.Request) bool { return r.URL.Query().Has("list-type") }), "is not listed"},
		"delete": {ignored(func(r *http.Request) bool {
			return r.Method == http.MethodDelete && !r.URL.Query().Has("uploadId")
		}), "is still there"},
		"rule": {amazon, "no lifecycle rule deletes unfinished uploads"},
	} {
		found := behind(t, c.between, "").Check(t.Context(), time.Hour)
		if len(found) != 1 || !strings.Contains(found[0].Said, c.want) {
			t.Errorf("%s: %+v, want %q", name, found, c.want)
		}
	}
}

func TestCheck_PublicEndpoint_OnlyTheStoresRefusalIsAFault(t *testing.T) {
	other := httptest.NewServer(http.NotFoundHandler())
	defer other.Close()
	rewriting := standIn(t, func(w http.ResponseWriter, r *http.Request, next http.Handler) {
		r.Host = "store.internal"
		next.ServeHTTP(w, r)
	})
	for public, faults := range map[string]int{"http://" + testkit.FreePort(t): 0, other.URL: 0, standIn(t, unchanged): 0, rewriting: 1} {
		found := behind(t, unchanged, public).Check(t.Context(), time.Hour)
		if len(found) != faults || faults > 0 && !strings.Contains(found[0].Do, "Host header") {
			t.Errorf("%s: %+v, want %d", public, found, faults)
		}
	}
}
