//go:build !reparto_nofile

package filedriver

import (
	"errors"
	"log/slog"
	"os"
	"path/filepath"
	"testing"

	"reparto/internal/core/task"
	"reparto/internal/engine/dispatch"
	"reparto/internal/store/disk"
	"reparto/internal/store/file"
	"reparto/internal/store/storetest"
)

func TestOpen_LogIsCut_ReportsTheDamage(t *testing.T) {
	dir := t.TempDir()
	reports := 0
	open := func() disk.Store {
		with := disk.Options{Log: slog.New(slog.DiscardHandler), OnDamage: func() { reports++ }}
		s, err := Driver{}.Open(t.Context(), dir, with, &dispatch.Options{})
		if err != nil {
			t.Fatal(err)
		}
		return s
	}

	s := open()
	storetest.Write(t, s.(*file.Store), storetest.New(storetest.Small("lost", task.Queued)))
	if err := errors.Join(s.Close(), os.Truncate(filepath.Join(dir, "000001.seg"), 0)); err != nil {
		t.Fatal(err)
	}
	if err := open().Close(); err != nil {
		t.Fatal(err)
	}
	if reports != 1 {
		t.Errorf("the damage was reported %d times, want once", reports)
	}
}
