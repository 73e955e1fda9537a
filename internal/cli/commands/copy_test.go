package commands

import (
	"path/filepath"
	"strings"
	"testing"
	"time"

	"reparto/internal/core/task"
	"reparto/internal/store/postgres"
	"reparto/internal/store/storetest"
	"reparto/internal/test/testkit"
	"reparto/internal/test/testkit/servers"
)

func TestStore_CopyToPostgresAndBack_IsTheSame(t *testing.T) {
	testkit.Long(t)
	t.Parallel()
	url := servers.SharedPostgres(t).Database(t)
	first, second := filepath.Join(t.TempDir(), "first"), filepath.Join(t.TempDir(), "second")
	s := openStore(t, first)
	running, done := storetest.Full("a", task.Running), storetest.Full("b", task.Succeeded)
	done.ForgetAt = time.Now().Add(time.Hour)
	storetest.Write(t, s, storetest.New(running), storetest.New(done), storetest.Pause("f"))
	if err := s.Close(); err != nil {
		t.Fatal(err)
	}
	for _, way := range [][]string{{"file:" + first, url}, {url, second}} {
		code, _, errs := stores(t, "", "copy", way[0], way[1])
		if code != 0 || !strings.HasPrefix(errs, "copied 2 tasks and 1 settings, ") {
			t.Fatalf("copy %v: exit code %d, %s", way, code, errs)
		}
	}
	back := openStore(t, second)
	storetest.Want(t, back, "a", running)
	storetest.Want(t, back, "b", done)

	if code, _, errs := stores(t, "", "copy", first, url); code != 1 || !strings.Contains(errs, "the database has tasks or settings already") {
		t.Errorf("a second copy: exit code %d, %s", code, errs)
	}
	balancer, err := postgres.Open(t.Context(), url, postgres.Options{Node: "a"})
	if err != nil {
		t.Fatal(err)
	}
	defer balancer.Close(time.Minute)
	if code, _, errs := stores(t, "", "copy", url, t.TempDir()); code != 1 || !strings.Contains(errs, "the database is in use by a: stop all balancers first") {
		t.Errorf("a copy of a store in use: exit code %d, %s", code, errs)
	}
}

func TestStore_CopyFails_BalancersRefuseDatabaseUntilItSucceeds(t *testing.T) {
	testkit.Long(t)
	t.Parallel()
	url := servers.SharedPostgres(t).Database(t)
	f, err := postgres.Create(t.Context(), url, postgres.Options{Node: "copy"}) // as a killed copy leaves it
	if err != nil {
		t.Fatal(err)
	}
	storetest.Write(t, f, storetest.New(storetest.Full("partial", task.Queued)))
	if err := f.Close(time.Minute); err != nil {
		t.Fatal(err)
	}
	if s, err := postgres.Open(t.Context(), url, postgres.Options{Node: "a"}); err == nil || !strings.Contains(err.Error(), "unfinished copy") {
		t.Errorf("a balancer opens it: %v, %v", s, err)
	}
	dir := filepath.Join(t.TempDir(), "data")
	if err := openStore(t, dir).Close(); err != nil {
		t.Fatal(err)
	}
	if code, _, errs := stores(t, "", "copy", dir, url); code != 0 {
		t.Errorf("the next copy: exit code %d, %s", code, errs)
	}
	s, err := postgres.Open(t.Context(), url, postgres.Options{Node: "a"})
	if err != nil {
		t.Fatal(err)
	}
	defer s.Close(time.Minute)
	storetest.Want(t, s, "partial", nil)
}
