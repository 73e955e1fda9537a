package typed_test

import (
	"context"
	"database/sql"
	"errors"
	"fmt"
	"strings"
	"testing"

	"reparto/repartotest"
	"reparto/worker/typed"
)

// These have the shapes of the ORMs' transactions.
type (
	ownPlaceholders struct{ *repartotest.Tx }
	bunTx           struct{ ownPlaceholders }
	gormStatement   struct{ ConnPool any }
	gormDB          struct{ Statement *gormStatement }
	entTx           struct{}
)

func (ownPlaceholders) ExecContext(context.Context, string, ...any) (sql.Result, error) {
	return nil, errors.New("ERROR: there is no parameter $1 (SQLSTATE 42P02)")
}

func (bunTx) NewRaw()        {}
func (*entTx) Commit() error { return nil }

func TestEnqueueTx_TransactionOfAnORM_WorksOrSaysWhatToPass(t *testing.T) {
	b, job := repartotest.Start(t), typed.DefineJob[int]("f")
	tx := b.Begin()
	for orm, want := range map[typed.Tx]string{
		bunTx{ownPlaceholders{tx}}:         "<nil>",
		&gormDB{&gormStatement{tx}}:        "<nil>",
		&gormDB{&gormStatement{&sql.DB{}}}: "no transaction",
		&gormDB{}:                          "no transaction",
		(*bunTx)(nil):                      "no transaction",
		&entTx{}:                           "sql/execquery",
		ownPlaceholders{tx}:                "pass the *sql.Tx",
	} {
		_, err := job.EnqueueTx(t.Context(), nil, orm, 1)
		if got := fmt.Sprint(err); !strings.Contains(got, want) || strings.Contains(got, "install") {
			t.Errorf("%T: got %s; want %s", orm, got, want)
		}
	}
	err := tx.Commit(t.Context())
	if got := repartotest.Enqueued(t.Context(), b, job); err != nil || len(got) != 2 {
		t.Errorf("got %v, %v", got, err)
	}
}
