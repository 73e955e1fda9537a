package postgres

import (
	"context"
	"testing"
	"time"

	"github.com/jackc/pgx/v5"

	"reparto/internal/core/task"
	"reparto/internal/store/storetest"
	"reparto/internal/test/testkit"
)

func TestAdopt_AdopterFreezes_HolderWritesAgain(t *testing.T) {
	testkit.Long(t)
	t.Parallel()
	url := database(t)
	holder := open(t, url, "holder")
	frozen, err := pgx.Connect(t.Context(), url)
	if err != nil {
		t.Fatal(err)
	}
	defer frozen.Close(t.Context())
	tx, err := frozen.Begin(t.Context())
	if err == nil {
		err = stopWrites(t.Context(), tx, holder.own)
	}
	if err != nil {
		t.Fatal(err)
	}
	ctx, cancel := context.WithTimeout(t.Context(), time.Minute)
	defer cancel()
	if _, err := holder.Write(ctx, []task.Change{storetest.New(storetest.Small("t", task.Queued))}); err != nil {
		t.Fatal(err)
	}
}
