// Package libraries tests the Go SDK with the errors of real libraries, which come from real servers.
package libraries

import (
	"context"
	"errors"
	"fmt"
	"net"
	"net/http"
	"net/http/httptest"
	"net/url"
	"os/exec"
	"syscall"
	"testing"
	"time"

	"github.com/jackc/pgx/v5"
	"github.com/jackc/pgx/v5/pgconn"
	"github.com/redis/go-redis/v9"

	"reparto/internal/test/testkit"
	"reparto/internal/test/testkit/servers"
	"reparto/worker"
	"reparto/worker/workertest"
)

// replayed lets a step fail with an error, and checks that look gives one answer in all passes, also in those that
// have only a copy. It returns that copy.
func replayed(t *testing.T, original error, want string, look func(error) any, sentinels ...error) (last error) {
	t.Helper()
	calls := 0
	run := workertest.Run{CheckReplay: t, Errors: sentinels}
	got, err := run.Call(t.Context(), func(ctx context.Context, _ worker.Task) ([]byte, error) {
		_, failed := worker.Step(ctx, "call", func(context.Context) (int, error) {
			calls++
			return 0, original
		})
		if err := worker.Sleep(ctx, "nap", time.Hour); err != nil {
			return nil, err
		}
		last = failed
		return fmt.Append(nil, look(failed)), nil
	}, worker.Task{})
	if err != nil || string(got) != want || calls != 1 || last.Error() != original.Error() {
		t.Errorf("%v: got %s, %v after %d calls, and the copy %q; want %s", original, got, err, calls, last, want)
	}
	return last
}

func as[E error](err error) E {
	found, _ := errors.AsType[E](err)
	return found
}

func is(target error) func(error) any { return func(err error) any { return errors.Is(err, target) } }

func equals(target error) func(error) any {
	return func(err error) any { return err == target } //nolint:errorlint // as the libraries' guides do
}

// statusError has the response, as those of most clients on top of net/http do.
type statusError struct {
	Response *http.Response
	Header   http.Header
}

func (e *statusError) Error() string { return e.Response.Status }

func get(ctx context.Context, address string) error {
	request, err := http.NewRequestWithContext(ctx, http.MethodGet, address, nil)
	if err != nil {
		return err
	}
	response, err := http.DefaultClient.Do(request)
	if err != nil {
		return err
	}
	return errors.Join(&statusError{response, response.Header}, response.Body.Close())
}

func TestReplay_ErrorsOfNetHTTP_KeepWhatHandlersLookAt(t *testing.T) {
	server := httptest.NewServer(http.HandlerFunc(func(w http.ResponseWriter, r *http.Request) {
		if r.URL.Path == "/slow" {
			<-r.Context().Done()
		}
		w.Header().Set("Set-Cookie", "session=secret")
		w.WriteHeader(http.StatusPaymentRequired)
	}))
	defer server.Close()

	status := func(err error) any { return as[*statusError](err).Response.StatusCode }
	kept := as[*statusError](replayed(t, get(t.Context(), server.URL), "402", status))
	if kept.Header != nil || kept.Response.Header != nil || kept.Response.Request != nil {
		t.Errorf("the copy has headers or the request: %v, %+v", kept.Header, kept.Response)
	}

	refused := get(t.Context(), "http://"+testkit.FreePort(t))
	_ = replayed(t, refused, "true", is(syscall.ECONNREFUSED))
	_ = replayed(t, refused, "Get dial", func(err error) any {
		return as[*url.Error](err).Op + " " + as[*net.OpError](err).Op
	})

	soon, cancel := context.WithTimeout(t.Context(), time.Millisecond)
	defer cancel()
	_ = replayed(t, get(soon, server.URL+"/slow"), "true", func(err error) any { return as[net.Error](err).Timeout() })
}

func TestReplay_ErrorsOfPgx_KeepWhatHandlersLookAt(t *testing.T) {
	conn, err := pgx.Connect(t.Context(), servers.SharedPostgres(t).Database(t))
	if err != nil {
		t.Fatal(err)
	}
	defer func() { _ = conn.Close(t.Context()) }()

	_, twice := conn.Exec(t.Context(), "CREATE TABLE seats (n int PRIMARY KEY); INSERT INTO seats VALUES (1), (1)")
	_ = replayed(t, twice, "23505 seats_pkey", func(err error) any {
		return as[*pgconn.PgError](err).Code + " " + as[*pgconn.PgError](err).ConstraintName
	})

	none := conn.QueryRow(t.Context(), "SELECT 1 WHERE false").Scan(new(int))
	_ = replayed(t, none, "true", is(pgx.ErrNoRows))
	_ = replayed(t, none, "true", equals(pgx.ErrNoRows), pgx.ErrNoRows)

	_, refused := pgx.Connect(t.Context(), "postgres://ann:secret@"+testkit.FreePort(t)+"/shop?sslmode=disable")
	text := func(err error) any { return as[*pgconn.ConnectError](err).Error() }
	if kept := as[*pgconn.ConnectError](replayed(t, refused, refused.Error(), text)); kept.Config.Password != "" {
		t.Error("the copy has the password")
	}
}

func TestReplay_ErrorsOfGoRedis_KeepWhatHandlersLookAt(t *testing.T) {
	address := testkit.FreePort(t)
	host, port, _ := net.SplitHostPort(address)
	testkit.Start(t, exec.CommandContext(t.Context(), testkit.Program(t, "redis-server"),
		"--bind", host, "--port", port, "--save", "", "--dir", t.TempDir()))
	cache := redis.NewClient(&redis.Options{Addr: address})
	defer func() { _ = cache.Close() }()
	testkit.Eventually(t, "Redis answers", func() bool { return cache.Set(t.Context(), "name", "ann", 0).Err() == nil })

	miss := cache.Get(t.Context(), "missing").Err()
	_ = replayed(t, miss, "true", is(redis.Nil))
	_ = replayed(t, miss, "true", equals(redis.Nil), redis.Nil)
	_ = replayed(t, cache.Incr(t.Context(), "name").Err(), "false", is(redis.Nil), redis.Nil)
}
