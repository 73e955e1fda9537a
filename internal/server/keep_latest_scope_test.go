package server

import (
	"fmt"
	"os"
	"path/filepath"
	"strings"
	"testing"

	"reparto/client/admin"
	"reparto/internal/test/testkit/servers"
)

const scopeRefusal = "keep-latest needs a scope in a cluster"

func TestKeepLatest_SetInACluster_NeedsAScope(t *testing.T) {
	t.Parallel()
	alone := admin.New(serve(t, Options{Store: "memory:"}).Client)
	shared := admin.New(namedBalancer(t, "a", Options{Store: servers.SharedPostgres(t).Database(t)}).Client)
	for i, step := range []struct {
		at      *admin.Admin
		scope   admin.Scope
		refused bool
	}{
		{at: alone},
		{at: shared, refused: true},
		{at: shared, scope: admin.ScopeCluster},
		{at: shared, refused: true}, // it would lose its scope
		{at: shared, scope: admin.ScopeBalancer},
		{at: shared}, // as when it is read and written back
	} {
		limits := admin.FunctionLimits{OnLimit: admin.KeepLatest, Scope: step.scope, KeyMaxRunning: 1, Replace: true}
		err := step.at.SetFunctionLimits(t.Context(), "f", limits)
		if strings.Contains(fmt.Sprint(err), scopeRefusal) != step.refused || err != nil && !step.refused {
			t.Errorf("step %d: %v", i, err)
		}
	}
}

func TestKeepLatest_InTheFileOfACluster_NeedsAScope(t *testing.T) {
	t.Parallel()
	database, path := servers.SharedPostgres(t).Database(t), filepath.Join(t.TempDir(), "functions.yaml")
	for _, c := range []struct {
		store, scope string
		refused      bool
	}{{"memory:", "", false}, {database, "", true}, {database, ", scope: balancer", false}} {
		if err := os.WriteFile(path, []byte("functions: {f: {on-limit: keep-latest"+c.scope+"}}"), 0o600); err != nil {
			t.Fatal(err)
		}
		s, err := Listen(Options{Address: "127.0.0.1:0", Store: c.store, Functions: path, Cluster: Cluster{Node: "a"}})
		if err == nil {
			err = s.Close()
		}
		if strings.Contains(fmt.Sprint(err), scopeRefusal) != c.refused || err != nil && !c.refused {
			t.Errorf("%+v: %v", c, err)
		}
	}
}
