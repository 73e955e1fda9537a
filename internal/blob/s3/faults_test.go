package s3

import (
	"context"
	"errors"
	"fmt"
	"io"
	"net/http"
	"runtime"
	"strings"
	"sync"
	"sync/atomic"
	"testing"
	"time"

	"github.com/rclone/gofakes3"

	"reparto/internal/blob"
	"reparto/internal/blob/blobtest"
	"reparto/internal/test/testkit"
)

// answer returns a handler that answers every request with an error of S3.
func answer(status int, code string) middle {
	return func(w http.ResponseWriter, r *http.Request, _ http.Handler) {
		w.WriteHeader(status)
		if r.Method != http.MethodHead {
			fmt.Fprintf(w, "<Error><Code>%s</Code><Message>said by the store</Message></Error>", code)
		}
	}
}

func hang(_ http.ResponseWriter, r *http.Request, _ http.Handler) {
	_, _ = io.Copy(io.Discard, r.Body)
	<-r.Context().Done()
}

// calls makes each call that contacts the store, and returns the errors.
func calls(ctx context.Context, s *Store) map[string]error {
	key := blob.NewKey(time.Now(), "task")
	large, _ := blob.Describe(strings.NewReader(""))
	large.Key, large.Size, large.Parts = key, blob.PartSize+1, make([][32]byte, 2)
	errs := map[string]error{}
	var mu sync.Mutex
	set := func(call string, err error) {
		mu.Lock()
		defer mu.Unlock()
		errs[call] = err
	}
	var calling sync.WaitGroup // each call waits between its retries
	calling.Go(func() { set("Delete", s.Delete(ctx, key)) })
	calling.Go(func() { set("Probe", s.Probe(ctx, 10)) })
	calling.Go(func() { set("Complete", s.Complete(ctx, large, "")) })
	calling.Go(func() { _, err := s.Upload(ctx, large, "", time.Minute); set("Upload", err) })
	calling.Go(func() { _, err := s.Stat(ctx, key); set("Stat", err) })
	calling.Go(func() { _, err := s.Read(ctx, large); set("Read", err) })
	calling.Go(func() {
		for _, err := range s.List(ctx, "") {
			set("List", err)
		}
	})
	for _, err := range s.Unfinished(ctx) {
		set("Unfinished", err)
	}
	calling.Wait()
	return errs
}

func TestStore_ServerFails_SaysWhatToDo(t *testing.T) {
	for _, c := range []struct {
		name  string
		limit time.Duration
		open  func(t *testing.T, limit time.Duration) *Store
		want  string
	}{
		{"no bucket", time.Minute, func(t *testing.T, limit time.Duration) *Store { return fake(t, limit, nil) }, "create the bucket"},
		{"forbidden", time.Minute, func(t *testing.T, limit time.Duration) *Store {
			return fake(t, limit, answer(http.StatusForbidden, "AccessDenied"))
		}, "give these credentials the rights"},
		{"overloaded", time.Second, func(t *testing.T, limit time.Duration) *Store {
			return fake(t, limit, answer(http.StatusServiceUnavailable, "SlowDown"))
		}, "look at the load"},
		{"hangs", 20 * time.Millisecond, func(t *testing.T, limit time.Duration) *Store { return fake(t, limit, hang) }, "no answer in time"},
		{"unreachable", time.Second, func(t *testing.T, limit time.Duration) *Store {
			fake(t, limit, nil) // sets the credentials
			return at(t, "s3://tasks?path-style=1&endpoint=http://"+testkit.FreePort(t), limit)
		}, "that the store runs"},
		{"not S3", time.Second, func(t *testing.T, limit time.Duration) *Store {
			return fake(t, limit, func(w http.ResponseWriter, _ *http.Request, _ http.Handler) { fmt.Fprint(w, "<html>Welcome") })
		}, "is an S3 server"},
		{"wrong secret", time.Minute, func(t *testing.T, limit time.Duration) *Store {
			s := fake(t, limit, nil)
			t.Setenv("AWS_SECRET_ACCESS_KEY", secret+"x")
			return at(t, "s3://tasks?path-style=1&endpoint="+s.at.Endpoint, limit)
		}, "check AWS_SECRET_ACCESS_KEY"},
		{"no credentials", time.Minute, func(t *testing.T, limit time.Duration) *Store {
			s := fake(t, limit, nil)
			t.Setenv("AWS_SECRET_ACCESS_KEY", "")
			t.Setenv("AWS_ACCESS_KEY_ID", "")
			t.Setenv("AWS_EC2_METADATA_DISABLED", "true")
			return at(t, "s3://tasks?path-style=1&endpoint="+s.at.Endpoint, limit)
		}, "set AWS_ACCESS_KEY_ID"},
		{"clock an hour ahead", time.Second, func(t *testing.T, limit time.Duration) *Store { return fake(t, limit, ahead, skewed) }, "clocks"},
	} {
		t.Run(c.name, func(t *testing.T) {
			s := c.open(t, c.limit)
			errs := calls(t.Context(), s)
			for _, p := range s.Check(t.Context(), time.Hour) {
				errs["Check"] = errors.Join(errs["Check"], errors.New(p.Said+": "+p.Do))
			}
			for call, err := range errs {
				if err == nil && c.name == "not S3" { // a server that answers 200 to a HEAD or DELETE
					continue
				}
				head := call == "Stat" || call == "Complete" // the answer says less
				if err == nil || !strings.Contains(err.Error(), c.want) && !(head && strings.Contains(err.Error(), rights)) {
					t.Errorf("%s: %v, want %q", call, err, c.want)
					continue
				}
				if errors.Is(err, blob.ErrNotFound) || errors.Is(err, blob.ErrDamaged) {
					t.Errorf("%s: %v means that the object is lost", call, err)
				}
				if strings.Contains(err.Error(), secret) || strings.Contains(err.Error(), "X-Amz-") && call != "Check" {
					t.Errorf("%s: the error contains a secret: %v", call, err)
				}
			}
		})
	}
}

// skewed and ahead are the clock of a server that is an hour ahead.
var skewed = gofakes3.WithTimeSource(gofakes3.FixedTimeSource(time.Now().Add(time.Hour)))

func ahead(w http.ResponseWriter, r *http.Request, next http.Handler) {
	w.Header().Set("Date", time.Now().Add(time.Hour).UTC().Format(http.TimeFormat))
	next.ServeHTTP(w, r)
}

func TestStore_ServerSlowOrOverloadedForAMoment_Waits(t *testing.T) {
	var requests atomic.Int32
	s := fake(t, 10*time.Second, func(w http.ResponseWriter, r *http.Request, next http.Handler) {
		if requests.Add(1)%2 == 0 {
			answer(http.StatusServiceUnavailable, "SlowDown")(w, r, next)
			return
		}
		select {
		case <-time.After(100 * time.Millisecond):
		case <-r.Context().Done():
		}
		next.ServeHTTP(w, r)
	})
	s.createBucket(t)
	for range 2 {
		if _, err := s.Stat(t.Context(), "missing"); !errors.Is(err, blob.ErrNotFound) {
			t.Error(err)
		}
	}
	ctx, cancel := context.WithCancel(t.Context())
	cancel()
	for call, err := range calls(ctx, s) {
		if !errors.Is(err, context.Canceled) {
			t.Errorf("%s after its context has ended: %v", call, err)
		}
	}
}

func TestRead_ObjectOrConnectionDamaged_IsAnError(t *testing.T) {
	const content = "0123456789"
	var fault http.HandlerFunc
	s := fake(t, time.Second, func(w http.ResponseWriter, r *http.Request, next http.Handler) {
		if r.Method == http.MethodGet {
			fault(w, r)
			return
		}
		next.ServeHTTP(w, r)
	})
	s.createBucket(t)
	o := blobtest.Store(t.Context(), t, s, "key", content)
	for _, c := range []struct {
		name    string
		fault   http.HandlerFunc
		damaged bool // the object, for good; else another attempt may succeed
	}{
		{"truncated", func(w http.ResponseWriter, _ *http.Request) { fmt.Fprint(w, content[:9]) }, true},
		{"flipped", func(w http.ResponseWriter, _ *http.Request) { fmt.Fprint(w, "0123456780") }, true},
		{"longer", func(w http.ResponseWriter, _ *http.Request) { fmt.Fprint(w, content+"+") }, true},
		{"broken off", func(w http.ResponseWriter, _ *http.Request) {
			w.Header().Set("Content-Length", "10")
			fmt.Fprint(w, content[:5])
		}, false},
		{"silent", func(w http.ResponseWriter, r *http.Request) {
			w.Header().Set("Content-Length", "10")
			fmt.Fprint(w, content[:5])
			_ = http.NewResponseController(w).Flush()
			<-r.Context().Done()
		}, false},
	} {
		fault = c.fault
		r, err := s.Read(t.Context(), o)
		if err != nil {
			t.Fatalf("%s: %v", c.name, err)
		}
		if _, err := io.ReadAll(r); err == nil || errors.Is(err, blob.ErrDamaged) != c.damaged {
			t.Errorf("%s: %v", c.name, err)
		}
		_ = r.Close()
	}
}

func TestRead_LargeObject_NeedsLittleMemory(t *testing.T) {
	testkit.Long(t)
	const size = 100 << 20
	s := fake(t, time.Minute, func(w http.ResponseWriter, _ *http.Request, _ http.Handler) {
		_, _ = io.Copy(w, blobtest.Zeros(size))
	})
	o, err := blob.Describe(blobtest.Zeros(size))
	if err != nil {
		t.Fatal(err)
	}
	o.Key = "key"
	var before, after runtime.MemStats
	runtime.ReadMemStats(&before)
	r, err := s.Read(t.Context(), o)
	if err != nil {
		t.Fatal(err)
	}
	defer r.Close()
	if n, err := io.Copy(io.Discard, r); err != nil || n != size {
		t.Errorf("%d bytes, %v", n, err)
	}
	runtime.ReadMemStats(&after)
	if n := after.TotalAlloc - before.TotalAlloc; n > size/10 {
		t.Errorf("it took %d MiB of memory", n>>20)
	}
}

func TestCheck_LifecycleRules_MustKeepWhatTasksNeed(t *testing.T) {
	var rules string
	s := fake(t, time.Minute, func(w http.ResponseWriter, r *http.Request, next http.Handler) {
		if r.URL.Query().Has("lifecycle") {
			fmt.Fprint(w, "<LifecycleConfiguration>", rules, "</LifecycleConfiguration>")
			return
		}
		next.ServeHTTP(w, r)
	})
	s.createBucket(t)
	rule := func(prefix string, days int) string {
		return fmt.Sprintf(`<Rule><ID>r</ID><Status>Enabled</Status><Filter><Prefix>%s</Prefix></Filter><Expiration><Days>%d</Days></Expiration>
			<AbortIncompleteMultipartUpload><DaysAfterInitiation>7</DaysAfterInitiation></AbortIncompleteMultipartUpload></Rule>`, prefix, days)
	}
	for _, c := range []struct{ name, rules, want string }{
		{"whole bucket", rule("", 8), ""},
		{"our prefix", rule("some/prefix/", 8), ""},
		{"none", "", "no lifecycle rule"},
		{"another prefix", rule("other/", 1), "no lifecycle rule"},
		{"disabled", strings.Replace(rule("", 8), "Enabled", "Disabled", 1), "no lifecycle rule"},
		{"too early", rule("", 7), "deletes objects after 7 days"},
		{"too early for some", rule("", 8) + rule("some/prefix/2026", 1), "deletes objects after 1 days"},
	} {
		rules = c.rules
		found := s.Check(t.Context(), 7*24*time.Hour)
		if c.want == "" && len(found) > 0 || c.want != "" && (len(found) != 1 || !strings.Contains(found[0].Said, c.want)) {
			t.Errorf("%s: %+v, want %q", c.name, found, c.want)
		}
	}
}

func TestCheck_StoreIgnoresChecksums_IsReported(t *testing.T) {
	s := fake(t, time.Minute, func(w http.ResponseWriter, r *http.Request, next http.Handler) {
		if r.Method == http.MethodPut && r.Header.Get("X-Amz-Checksum-Sha256") != "" {
			if content, _ := io.ReadAll(r.Body); string(content) == "damaged" {
				return // 200
			} else {
				r.Body = io.NopCloser(strings.NewReader(string(content)))
			}
		}
		next.ServeHTTP(w, r)
	})
	s.createBucket(t)
	found := s.Check(t.Context(), time.Hour)
	if len(found) == 0 || !strings.Contains(found[0].Said, "accepts an object with a wrong") {
		t.Errorf("%+v", found)
	}
}

// deadlines is a transport that records the deadline of the last request.
type deadlines struct {
	*http.Transport
	last time.Time
}

func (d *deadlines) RoundTrip(r *http.Request) (*http.Response, error) {
	d.last, _ = r.Context().Deadline()
	return d.Transport.RoundTrip(r)
}

// If the listing timed out, no upload would be aborted, and it would never become shorter.
func TestUnfinished_Page_MayTakeLongerThanOtherCalls(t *testing.T) {
	s := fake(t, time.Hour, nil)
	d := &deadlines{Transport: s.http.Transport.(*http.Transport)}
	s.http.Transport = d
	for range s.Unfinished(t.Context()) {
	}
	if left := time.Until(d.last); left < (slowFactor-1)*time.Hour {
		t.Errorf("a page may take %v", left)
	}
}
