package server

import (
	"log/slog"
	"strings"
	"testing"
	"time"

	"reparto/internal/engine/problem"
	"reparto/internal/store/memory"
	"reparto/internal/test/testkit"
	"reparto/internal/test/testkit/servers"
)

func TestStoreLink_NetworkIsCut_TasksKeepRunningOnce(t *testing.T) {
	testkit.Long(t)
	for name, cut := range map[string][]int{"at the owner": {0}, "at the peer": {1}, "at both": {0, 1}} {
		t.Run(name, func(t *testing.T) {
			p := servers.SharedPostgres(t)
			url, direct := p.Database(t), "127.0.0.1:"+p.Port
			relays := []*servers.Relay{servers.NewRelay(t, direct), servers.NewRelay(t, direct)}
			start := func(name string, r *servers.Relay) *linked {
				return namedBalancer(t, name, Options{
					Store: strings.Replace(url, direct, r.Address, 1), Link: Link{URL: StoreLink},
					Cluster: Cluster{Lease: time.Minute},
				})
			}
			set := func(f servers.Fault) {
				for _, i := range cut {
					relays[i].Set(f)
				}
			}
			outlast(t, start("a", relays[0]), start("b", relays[1]), func() func() {
				set(servers.Cut)
				return func() { set(servers.None) }
			})
		})
	}
}

func TestStoreLink_ServerCrashes_TasksKeepRunningOnce(t *testing.T) {
	testkit.Long(t)
	p := servers.NewPostgres(t)
	o := Options{Store: p.Database(t), Link: Link{URL: StoreLink, Grace: 10 * time.Minute}}
	outlast(t, namedBalancer(t, "a", o), namedBalancer(t, "b", o), func() func() {
		p.Kill(t)
		return func() { p.Start(t) }
	})
}

func TestStoreLink_WithoutPostgreSQL_IsRefused(t *testing.T) {
	o := Options{Address: "127.0.0.1:0", Store: "file:data", Link: Link{URL: StoreLink}}
	if err := o.Check(o.TLS.Options()); err == nil || !strings.Contains(err.Error(), "--store postgres://") {
		t.Errorf("got %v", err)
	}
}

func TestStoreLink_MemberWithoutIt_IsReportedUntilItLeaves(t *testing.T) {
	simulate(t, func(t *testing.T, at *site) {
		var log testkit.Output
		store := memory.New()
		member := func(name, link string) Options {
			own := store.Share()
			own.Rename(name)
			return Options{
				Store: "postgres:", Cluster: Cluster{Store: sharedMemory{own}}, Link: Link{URL: link},
				Log: log.Logger(slog.LevelWarn),
			}
		}
		a := at.linked("a", member("a", StoreLink))
		at.linked("b", member("b", StoreLink))
		old := at.balancer("old", member("old", ""))
		time.Sleep(2 * problem.Link.Row().Delay)
		log.WaitFor(t, `not on its link.*balancers=old .*--link store`)
		if all := a.s.dispatch.Info().Stalls; len(all) != 1 || !strings.HasSuffix(all[0].Problem, ": old") {
			t.Errorf("the stalls are %+v", all)
		}
		if err := old.stop(); err != nil {
			t.Fatal(err)
		}
		testkit.Eventually(t, "the stall has ended", func() bool { return len(a.s.dispatch.Info().Stalls) == 0 })
	})
}
