//go:build unix

package compat

import (
	"bytes"
	"encoding/binary"
	"fmt"
	"os"
	"path/filepath"
	"testing"

	"github.com/cockroachdb/pebble/v2"
	"github.com/jackc/pgx/v5"

	"reparto/internal/test/testkit/servers"
)

// kind is a form in which tasks are stored. Its functions work on dir, the directory of a
// fixture. A location is a value of --store.
type kind struct {
	// create returns the location of an empty store.
	create func(t *testing.T, dir string) (location string)
	// save puts the store of an ended balancer into dir, and returns the version of its format.
	save func(t *testing.T, by programs, location, dir string) (version int)
	// restore returns the location of what save has put into dir.
	restore func(t *testing.T, dir string) (location string)
}

var kinds = map[string]kind{
	"file":     {fileIn, saveFiles, fileIn},
	"postgres": {emptyDatabase, saveDatabase, restoreDatabase},
	"archive":  {fileElsewhere, exportArchive, importArchive},
}

func fileIn(_ *testing.T, dir string) string { return "file:" + filepath.Join(dir, "store") }

func fileElsewhere(t *testing.T, _ string) string { return fileIn(t, t.TempDir()) }

func saveFiles(t *testing.T, _ programs, _, dir string) int {
	t.Helper()
	scratch := t.TempDir() // the fixture must be exactly what the balancer left
	check(t, os.CopyFS(scratch, os.DirFS(filepath.Join(dir, "store"))))
	db := must(pebble.Open(scratch, &pebble.Options{ReadOnly: true}))(t)
	defer db.Close()
	value, closer, err := db.Get([]byte("v"))
	check(t, err)
	defer closer.Close()
	version, _ := binary.Uvarint(value)
	return int(version)
}

func emptyDatabase(t *testing.T, _ string) string { return servers.SharedPostgres(t).Database(t) }

func saveDatabase(t *testing.T, _ programs, url, dir string) (version int) {
	t.Helper()
	check(t, os.WriteFile(filepath.Join(dir, "store.sql"), servers.SharedPostgres(t).Dump(t, url), 0o600))
	conn := must(pgx.Connect(t.Context(), url))(t)
	defer conn.Close(t.Context())
	check(t, conn.QueryRow(t.Context(), "SELECT version FROM reparto.meta").Scan(&version))
	return version
}

func restoreDatabase(t *testing.T, dir string) string {
	t.Helper()
	return servers.SharedPostgres(t).Restore(t, must(os.ReadFile(filepath.Join(dir, "store.sql")))(t))
}

func exportArchive(t *testing.T, by programs, location, dir string) (version int) {
	t.Helper()
	var complaint bytes.Buffer
	export := by.command("client", "store", "export", location[len("file:"):])
	export.Stderr = &complaint
	archive, err := export.Output()
	if err != nil {
		t.Fatalf("%s: %v\n%s", export, err, &complaint)
	}
	check(t, os.WriteFile(filepath.Join(dir, "store.archive"), archive, 0o600))
	must(fmt.Sscanf(string(archive), "reparto-archive %d\n", &version))(t)
	return version
}

func importArchive(t *testing.T, dir string) string {
	t.Helper()
	restore := today(t).command("client", "store", "import", filepath.Join(dir, "store"))
	restore.Stdin = bytes.NewReader(must(os.ReadFile(filepath.Join(dir, "store.archive")))(t))
	if out, err := restore.CombinedOutput(); err != nil {
		t.Fatalf("%s: %v\n%s", restore, err, out)
	}
	return fileIn(t, dir)
}
