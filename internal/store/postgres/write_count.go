package postgres

import (
	"context"
	"encoding/binary"
	"sync/atomic"

	"github.com/jackc/pgx/v5"
)

// writeCountKind is the kind of the settings that hold a writeCount. No balancer reads them as settings.
const writeCountKind = "102"

// writesPerName is for how many writes the row of a writeCount keeps its name. An update that keeps
// the name writes no index entry. But while a dump holds a snapshot, it steps over all earlier
// versions of that name.
const writesPerName = 64

// writeCount numbers the transactions of a Store's writes, in a row that each of them updates. A
// server that has a transaction has all earlier ones. So the row shows whether the database still has
// all that this balancer believes to be stored.
type writeCount struct {
	holder int64
	// stored is the number in the row, unless Store.unsure is set. Store.writing guards it.
	stored uint64
	// needed is the number of the last transaction that is known to have stored changes. It is at
	// most stored.
	needed atomic.Uint64
}

const (
	// fenceAndCount fails like reparto.fence, also if the row does not have the expected number.
	fenceAndCount = `WITH counted AS (
	UPDATE reparto.setting SET name = $5, body = $6 WHERE kind = ` + writeCountKind + ` AND name = $3 AND body = $4 RETURNING 1)
SELECT reparto.fence($1, CASE WHEN EXISTS (SELECT FROM counted) THEN $2::bigint[] END)`

	// beginCount also deletes the rows of processes that hold no journal.
	beginCount = `WITH ended AS (DELETE FROM reparto.setting s WHERE kind = ` + writeCountKind + `
	AND NOT EXISTS (SELECT FROM reparto.journal j WHERE int8send(j.holder) = substring(s.name FOR 8)))
INSERT INTO reparto.setting (kind, name, body) VALUES (` + writeCountKind + `, $1, $2)`

	selectCount = `SELECT body FROM reparto.setting WHERE kind = ` + writeCountKind + ` AND name BETWEEN $1 AND $2`
)

// row returns the name and the body of the row after n transactions.
func (c *writeCount) row(n uint64) (name, body []byte) {
	name = binary.BigEndian.AppendUint64(make([]byte, 0, 24), uint64(c.holder))
	name = binary.BigEndian.AppendUint64(name, n/writesPerName)
	return name, binary.BigEndian.AppendUint64(name[len(name):], n)
}

// begin creates the row. The Store must hold a journal.
func (c *writeCount) begin(ctx context.Context, db querier) error {
	name, body := c.row(0)
	rows, _ := db.Query(ctx, beginCount, name, body) // rows has the error
	rows.Close()
	return rows.Err()
}

// queueFence must be the first statement of each transaction that writes to the journals.
func (c *writeCount) queueFence(b *pgx.Batch, journals []int32, epochs []int64) {
	name, body := c.row(c.stored)
	nextName, nextBody := c.row(c.stored + 1)
	b.Queue(fenceAndCount, journals, epochs, name, body, nextName, nextBody)
}

// committed must follow each such transaction that has succeeded.
func (c *writeCount) committed(hadChanges bool) {
	c.stored++
	if hadChanges {
		c.needed.Store(c.stored)
	}
}

// read returns the number in the row. whole is false if the database lacks a transaction that is needed.
func (c *writeCount) read(ctx context.Context, db querier) (stored uint64, whole bool, err error) {
	needed := c.needed.Load()
	first, _ := c.row(needed)
	last, _ := c.row(^uint64(0))
	rows, _ := db.Query(ctx, selectCount, first, last) // rows has the error
	bodies, err := pgx.CollectRows(rows, pgx.RowTo[[]byte])
	if err != nil || len(bodies) != 1 || len(bodies[0]) != 8 {
		return 0, false, err
	}
	stored = binary.BigEndian.Uint64(bodies[0])
	return stored, stored >= needed, nil
}
