package s3

import (
	"context"
	"net"
	"net/http"
	"net/http/httptest"
	"strings"
	"testing"
	"time"

	"github.com/aws/aws-sdk-go-v2/service/s3"
	"github.com/rclone/gofakes3"
	"github.com/rclone/gofakes3/s3mem"
	"go.uber.org/goleak"

	"reparto/internal/blob/blobtest"
	"reparto/internal/test/testkit"
)

func TestMain(m *testing.M) { goleak.VerifyTestMain(m) }

// secret is a secret key that no error may contain.
const secret = "wJalrXUtnFEMI"

// middle is a handler between the store and its server. It may answer in place of next.
type middle func(w http.ResponseWriter, r *http.Request, next http.Handler)

// fake returns a store on a fake server that checks signatures. between may be nil.
func fake(t *testing.T, limit time.Duration, between middle, options ...gofakes3.Option) *Store {
	t.Helper()
	t.Setenv("AWS_ACCESS_KEY_ID", "reparto")
	t.Setenv("AWS_SECRET_ACCESS_KEY", secret)
	t.Setenv("AWS_EC2_METADATA_DISABLED", "true")
	t.Setenv("AWS_CONFIG_FILE", "/nonexistent")
	t.Setenv("AWS_SHARED_CREDENTIALS_FILE", "/nonexistent")
	options = append(options, gofakes3.WithV4Auth(map[string]string{"reparto": secret}))
	handler := gofakes3.New(s3mem.New(), options...).Server()
	server := httptest.NewServer(http.HandlerFunc(func(w http.ResponseWriter, r *http.Request) {
		if between != nil {
			between(w, r, handler)
		} else {
			handler.ServeHTTP(w, r)
		}
	}))
	t.Cleanup(func() { http.DefaultClient.CloseIdleConnections(); server.Close() })
	return at(t, "s3://tasks/some/prefix?path-style=1&endpoint="+server.URL, limit)
}

func at(t *testing.T, location string, limit time.Duration) *Store {
	t.Helper()
	l, err := Parse(location)
	if err != nil {
		t.Fatal(err)
	}
	s, err := Open(t.Context(), l, limit)
	if err != nil {
		t.Fatal(err)
	}
	t.Cleanup(func() { _ = s.Close() })
	return s
}

func (s *Store) createBucket(t *testing.T) {
	t.Helper()
	if _, err := s.client.CreateBucket(context.Background(), &s3.CreateBucketInput{Bucket: s.bucket()}); err != nil {
		t.Fatal(err)
	}
}

func TestStore_Fake_Suite(t *testing.T) {
	s := fake(t, time.Minute, nil)
	s.createBucket(t)
	for _, c := range blobtest.Cases {
		// Only the long form uploads in parts, for which the fake server handles 64 MiB in memory.
		if strings.Contains(c.Name, "InParts") == testkit.Scale(false, true) {
			t.Run(c.Name, func(t *testing.T) { c.Run(t, s) })
		}
	}
}

func TestClose_IdleConnections_AreClosed(t *testing.T) {
	states := make(chan http.ConnState, 10)
	server := httptest.NewUnstartedServer(http.NotFoundHandler())
	server.Config.ConnState = func(_ net.Conn, s http.ConnState) { states <- s }
	server.Start()
	defer server.Close()
	fake(t, time.Minute, nil) // sets the credentials
	s := at(t, "s3://tasks?path-style=1&endpoint="+server.URL, time.Minute)
	if _, err := s.Stat(t.Context(), "key"); err == nil {
		t.Error("found an object on a server that has none")
	}
	if err := s.Close(); err != nil {
		t.Error(err)
	}
	for testkit.Receive(t, "the connection is closed", states) != http.StateClosed {
	}
}
