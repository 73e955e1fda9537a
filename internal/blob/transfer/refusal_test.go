package transfer

import (
	"fmt"
	"io"
	"net/http"
	"net/http/httptest"
	"strings"
	"sync/atomic"
	"testing"
)

// Amazon S3 uses status 400 for faults that pass, too.
func TestUpload_Status400_TheCodeDecides(t *testing.T) {
	for _, c := range []struct {
		code            string
		refusals, tries int32
		want            string // in the error; empty: none
	}{
		{"RequestTimeout", 1, 2, ""},
		{"ExpiredToken", 1, 2, ""},
		{"ExpiredToken", 100, maxRenewals + 1, "credentials for the store have expired"},
		{"BadDigest", 100, 1, "don't change a file"},
		{"InvalidArgument", 100, 1, "(InvalidArgument)"},
	} {
		var requests atomic.Int32
		store := httptest.NewServer(http.HandlerFunc(func(w http.ResponseWriter, r *http.Request) {
			_, _ = io.Copy(io.Discard, r.Body)
			if requests.Add(1) <= c.refusals {
				w.WriteHeader(http.StatusBadRequest)
				fmt.Fprintf(w, "<Error><Code>%s</Code><Token-0>secret</Token-0></Error>", c.code)
			}
		}))
		_, err := New(balancer(store.URL), Options{}).Upload(t.Context(), Task{Function: "f"}, strings.NewReader("content"))
		store.Close()
		said := fmt.Sprint(err)
		if (err == nil) != (c.want == "") || !strings.Contains(said, c.want) || requests.Load() != c.tries {
			t.Errorf("%s: %v after %d requests", c.code, err, requests.Load())
		}
		if strings.Contains(said, "secret") || strings.Contains(said, "a file") && c.code != "BadDigest" {
			t.Errorf("%s: %v", c.code, err)
		}
	}
}
