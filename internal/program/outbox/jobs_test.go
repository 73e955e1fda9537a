//go:build unix

package outbox

import (
	"context"
	"database/sql"
	"errors"
	"testing"

	"github.com/jackc/pgx/v5"
	"github.com/jackc/pgx/v5/pgxpool"
	_ "github.com/jackc/pgx/v5/stdlib"

	"reparto/client"
	"reparto/repartotest"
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

func TestUniqueJob_NoRightToSetLimits_IsUnique(t *testing.T) {
	s := (&shop{t: t}).startBalancer("--auth", authFile(t)).dial(client.WithToken("secret"))
	job := typed.DefineJob[int]("f").Unique()
	first, second := must(job.Enqueue(t.Context(), s.client, 1))(t), must(job.Enqueue(t.Context(), s.client, 1))(t)
	if first != second {
		t.Errorf("got the tasks %s and %s", first, second)
	}
}

// The rest is an application's test, which relays the rows of its own database.

type Mail struct{ To, Text string }

var SendMail = typed.DefineJob[Mail]("mail.send")

func signUp(ctx context.Context, db *pgxpool.Pool, c *typed.Client, address string) error {
	return pgx.BeginFunc(ctx, db, func(tx pgx.Tx) error {
		if _, err := tx.Exec(ctx, "INSERT INTO users VALUES ($1)", address); err != nil {
			return err
		}
		_, err := SendMail.EnqueueTx(ctx, c, tx, Mail{To: address, Text: "Welcome"})
		return err
	})
}

func TestRelayQuery_AfterASignUp_EnqueuesTheMail(t *testing.T) {
	ctx, b, s := t.Context(), repartotest.Start(t), newShop(t)
	db := must(pgxpool.New(ctx, s.url))(t)
	defer db.Close()
	s.exec("CREATE TABLE users (address text)")
	must(0, signUp(ctx, db, b.Client(), "ada"))(t)
	rows, err := db.Query(ctx, repartotest.TakeOutboxSQL)
	if err != nil {
		t.Fatal(err)
	}
	b.RelayQuery(ctx, rows)
	mails := repartotest.Enqueued(ctx, b, SendMail)
	if len(mails) != 1 || mails[0].To != "ada" {
		t.Errorf("got %v", mails)
	}
}
