package postgres

import (
	"testing"

	"github.com/jackc/pgx/v5"

	"reparto/internal/test/testkit/servers"
)

// selectText returns the only value of a query.
func selectText(t *testing.T, db querier, sql string) (text string) {
	t.Helper()
	if err := db.QueryRow(t.Context(), sql).Scan(&text); err != nil {
		t.Fatal(err)
	}
	return text
}

func TestSteps_Shapes_IdentifyTheirVersions(t *testing.T) {
	t.Parallel()
	url := servers.SharedPostgres(t).Database(t)
	conn, err := pgx.Connect(t.Context(), url)
	if err != nil {
		t.Fatal(err)
	}
	defer conn.Close(t.Context())
	for want := 3; want <= len(steps); want++ {
		if _, _, err := takeSteps(t.Context(), conn, DefaultCluster, steps[:want], ""); err != nil {
			t.Fatal(err)
		}
		if got, err := versionOfEmpty(t.Context(), conn); got != want {
			t.Errorf("version %d has the shape %s, and is taken for %d: %v",
				want, selectText(t, conn, selectShape), got, err)
			continue
		}
		execute(t, url, "TRUNCATE reparto.meta")
		if err := restoreMeta(t.Context(), conn, DefaultCluster); err != nil {
			t.Fatal(err)
		}
	}
	if _, err := Migrate(t.Context(), url, MigrateOptions{}); err != nil || !hasIndexes(t.Context(), conn) {
		t.Errorf("the indexes are not complete: %v", err)
	}
}

func TestOpen_EmptyTables_GetTheSameMetaAsNewOnes(t *testing.T) {
	t.Parallel()
	// Only the migration's steps read the three flags.
	const selectMeta = "SELECT (to_jsonb(m) - '{link_key,grouped,plain_indexed,manual_indexed}'::text[])::text FROM reparto.meta m"
	migrated := servers.SharedPostgres(t).Database(t)
	if _, err := Migrate(t.Context(), migrated, MigrateOptions{}); err != nil {
		t.Fatal(err)
	}
	for _, url := range []string{database(t), migrated} {
		first := open(t, url, "a")
		want := selectText(t, first.reads, selectMeta)
		closeStore(t, first)
		execute(t, url, "TRUNCATE reparto.meta, reparto.journal, reparto.setting")
		if i, err := Inspect(t.Context(), url, ""); err != nil || i.HasTables != len(steps) || i.Unindexed {
			t.Errorf("the inspection is %+v, %v", i, err)
		}
		if got := selectText(t, open(t, url, "a").reads, selectMeta); got != want {
			t.Errorf("got %s; want %s", got, want)
		}
	}
}
