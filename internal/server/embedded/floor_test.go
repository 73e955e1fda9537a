//go:build unix

package embedded_test

import (
	"errors"
	"testing"

	"reparto"
	"reparto/client"
	"reparto/gen/reason"
	"reparto/internal/store/postgres"
	"reparto/internal/test/testkit"
	"reparto/internal/test/testkit/servers"
)

func TestStart_BesideTheLastRelease_AcceptsOnlyItsOwnProcessUntilThatHasGone(t *testing.T) {
	t.Parallel()
	url := servers.SharedPostgres(t).Database(t)
	_, err := postgres.Migrate(t.Context(), url, postgres.MigrateOptions{})
	check(t, err)
	db := connect(t, url)
	const lastRelease = "1234" // the number of its process
	db.execute(`SELECT pg_advisory_lock_shared(` + lastRelease + `);
INSERT INTO reparto.journal (name, epoch, beat, holder, holder_name, address, build, since, generation, generation_of)
SELECT 'old', 1, 1, ` + lastRelease + `, 'old', '', 'embedded', now(), reads_from, ` + lastRelease + ` FROM reparto.meta`)
	address := testkit.FreePort(t)
	b := start(t, reparto.Options{Store: url, Listen: address})
	work(t, b, doubling)
	outside, err := client.Dial(address)
	check(t, err)
	defer func() { check(t, outside.Close()) }()
	refused := func() bool {
		db.execute("UPDATE reparto.journal SET beat = beat + 1 WHERE holder = " + lastRelease)
		_, err := outside.Enqueue(patient(t), client.DurableTask{Function: "other"})
		refusal, isRefusal := errors.AsType[*client.Error](err)
		if isRefusal && refusal.Reason == string(reason.FeatureMissing) {
			return true
		}
		check(t, err)
		return false
	}

	wantDoubled(t, b.Client())
	wantRelayed(t, db, b)
	if !refused() {
		t.Error("a client from outside is accepted beside the last release")
	}

	db.execute("UPDATE reparto.journal SET holder = NULL WHERE holder = " + lastRelease)
	testkit.Eventually(t, "a client from outside is accepted", func() bool { return !refused() })
}
