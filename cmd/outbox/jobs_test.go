//go:build unix

package main

import (
	"database/sql"
	"errors"
	"fmt"
	"strings"
	"testing"

	_ "github.com/jackc/pgx/v5/stdlib"

	"reparto/client"
	"reparto/worker/typed"
)

func TestEnqueueTx_BothDrivers_EnqueueOnlyWithACommit(t *testing.T) {
	s := newShop(t).inProcess()
	ctx, db := t.Context(), must(sql.Open("pgx", s.url))(t)
	defer db.Close()
	job := typed.DefineJob[int]("f").Unique()
	var ids []string
	for n, commit := range []bool{false, true} {
		first, second := must(s.db.Begin(ctx))(t), must(db.BeginTx(ctx, nil))(t)
		ids = []string{
			must(job.EnqueueTx(ctx, s.client, first, n))(t),
			must(typed.Define[int, int]("g").EnqueueTx(ctx, s.client, second, n, typed.Options{}))(t),
		}
		must(job.EnqueueTx(ctx, s.client, first, n))(t) // a duplicate
		if commit {
			must(0, errors.Join(first.Commit(ctx), second.Commit()))(t)
		} else {
			must(0, errors.Join(first.Rollback(ctx), second.Rollback()))(t)
		}
		for _, bad := range []any{first, second, db, s.db, nil, (*sql.Tx)(nil)} {
			if _, err := job.EnqueueTx(ctx, s.client, bad, 9); err == nil {
				t.Errorf("a %T was taken as an open transaction", bad)
			}
		}
	}
	s.relay()
	s.leaves("")
	if len(s.tasks()) != 2 || s.task(ids[0]).MaxAttempts != 20 || s.task(ids[1]).Function != "g" {
		t.Errorf("the tasks are %v; want %v", s.tasks(), ids)
	}
}

func TestUniqueJob_NoRightToSetLimits_OnlyDeclareFails(t *testing.T) {
	s := (&shop{t: t}).startBalancer("--auth", authFile(t)).dial(client.WithToken("secret"))
	job := typed.DefineJob[int]("f").Unique()
	must(job.Enqueue(t.Context(), s.client, 1))(t)
	if err := job.Declare(t.Context(), s.client); !strings.Contains(fmt.Sprint(err), "MAY_NOT_ADMINISTER") {
		t.Errorf("got %v", err)
	}
}
