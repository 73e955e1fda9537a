package cluster

import (
	"testing"
	"testing/synctest"
	"time"

	"reparto/internal/store/memory"
	"reparto/internal/wire/feature"
)

func TestFeatures_OlderBalancerComesAndGoes_AreThoseOfAllLiveOnes(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		const older = feature.All &^ feature.Keys
		s := memory.New()
		a, b := startBalancer(t, s, Options{}), startBalancer(t, s.Share(), Options{})
		want := func(when string, want feature.Set) {
			t.Helper()
			time.Sleep(20 * time.Second)
			if ofA, ofB := a.c.Features(), b.c.Features(); ofA != want || ofB != want {
				t.Fatalf("%s: %v and %v; want %v", when, ofA.Names(), ofB.Names(), want.Names())
			}
		}
		want("alike", feature.All)
		old := startBalancer(t, s.Share(), Options{Features: older})
		want("beside an older one", older)
		old.kill()
		want("after its end", feature.All)
	})
}

func TestLoadFeatures_NoneAnnounced_AreThoseOfTheLastSilentRelease(t *testing.T) {
	if got := new(load).features(); got != feature.Unannounced {
		t.Fatal(got.Names())
	}
}
