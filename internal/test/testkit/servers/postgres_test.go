package servers

import (
	"context"
	"errors"
	"io/fs"
	"os"
	"testing"

	"github.com/jackc/pgx/v5"
	"go.uber.org/goleak"
)

func TestMain(m *testing.M) { goleak.VerifyTestMain(m) }

// query runs statements and returns the first value of the first one.
func query(t *testing.T, url, sql string) (string, error) {
	t.Helper()
	conn, err := pgx.Connect(t.Context(), url)
	if err != nil {
		return "", err
	}
	defer conn.Close(context.WithoutCancel(t.Context()))
	results, err := conn.PgConn().Exec(t.Context(), sql).ReadAll()
	if err != nil {
		return "", err
	}
	return string(results[0].Rows[0][0]), nil
}

func TestSharedPostgres_TwoTests_HaveDatabasesOfTheirOwn(t *testing.T) {
	t.Parallel()
	seen := map[string]bool{}
	var url string
	for range 2 {
		t.Run("test", func(t *testing.T) {
			url = SharedPostgres(t).Database(t)
			name, err := query(t, url, "SELECT current_database()")
			if err != nil || seen[name] {
				t.Errorf("database %q (seen: %v), error %v", name, seen, err)
			}
			seen[name] = true
		})
		if _, err := query(t, url, "SELECT ''"); err == nil {
			t.Error("the database still exists after its test")
		}
	}
}

func TestPostgres_StoppedAndStarted_KeepsItsData(t *testing.T) {
	t.Parallel()
	var dir string
	t.Run("test", func(t *testing.T) {
		p := NewPostgres(t)
		dir = p.Dir
		url := p.Database(t)
		if _, err := query(t, url, "SELECT set_config('search_path', '', false); CREATE TABLE public.t AS SELECT 'kept' AS v"); err != nil {
			t.Fatal(err)
		}
		for _, stop := range []func(T){p.Stop, p.Kill} {
			stop(t)
			if _, err := query(t, url, "SELECT ''"); err == nil {
				t.Error("a stopped server answers")
			}
			p.Start(t)
			if v, err := query(t, url, "SELECT v FROM t"); err != nil || v != "kept" {
				t.Errorf("after the start: %q, error %v", v, err)
			}
		}
	})
	if _, err := os.Stat(dir); dir != "" && !errors.Is(err, fs.ErrNotExist) {
		t.Errorf("the server's directory still exists after the test: %v", err)
	}
}
