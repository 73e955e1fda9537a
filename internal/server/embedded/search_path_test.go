//go:build unix

package embedded_test

import (
	"strings"
	"testing"

	"reparto"
	"reparto/internal/test/testkit/servers"
)

func TestStart_BesideAnotherFirstSchema_IsRefused(t *testing.T) {
	t.Parallel()
	url := servers.SharedPostgres(t).Database(t)
	first := start(t, reparto.Options{Store: url + "&search_path=one,public"})
	for _, path := range []string{"&search_path=two,one", "&options=-csearch_path%3Dtwo", ""} {
		b, err := reparto.Start(t.Context(), reparto.Options{Store: url + path})
		if err == nil {
			check(t, b.Close())
		}
		if err == nil || !strings.Contains(err.Error(), "set Options.AnySearchPath") {
			t.Errorf("%q: %v", path, err)
		}
	}
	for _, same := range []string{"&search_path=one", "&search_path=ONE,other", "&search_path=%22one%22"} {
		check(t, start(t, reparto.Options{Store: url + same}).Close())
	}

	work(t, first, doubling)
	allowed := start(t, reparto.Options{Store: url + "&search_path=two", AnySearchPath: true})
	wantDoubled(t, allowed.Client()) // only the other replica has a worker
}

func TestStart_DefaultPathBesidePublic_Starts(t *testing.T) {
	t.Parallel()
	url := servers.SharedPostgres(t).Database(t)
	for _, path := range []string{"", "", "&search_path=public"} {
		start(t, reparto.Options{Store: url + path})
	}
}
