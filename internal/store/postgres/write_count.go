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

// laneShift is the place of the lane in the second half of a row's name, above all numbers of names.
const laneShift = 58

// writeCount numbers the transactions of a lane, in a row that each of them updates. A server that has
// a transaction has all earlier ones. So the rows show whether the database still has all that this
// balancer believes to be stored.
type writeCount struct {
	holder int64
	lane   uint64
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
INSERT INTO reparto.setting (kind, name, body) SELECT ` + writeCountKind + `, unnest($1::bytea[]), unnest($2::bytea[])`

	// selectCounts takes allLanes.needed, and selects each body, or NULL if it is less than is needed.
	selectCounts = `SELECT (SELECT body FROM reparto.setting WHERE kind = ` + writeCountKind + `
	AND name BETWEEN u.first AND u.last AND body >= u.least LIMIT 1)
FROM (SELECT unnest($1::bytea[]), unnest($2::bytea[]), unnest($3::bytea[])) u (first, last, least)`

	// checkCounts fails like reparto.fence for the journals $4 if there is such a NULL. It locks no row.
	checkCounts = `SELECT reparto.fence($4, NULL) FROM (` + selectCounts + `) counts (body) WHERE body IS NULL`
)

// row returns the name and the body of the row after n transactions.
func (c *writeCount) row(n uint64) (name, body []byte) {
	name = binary.BigEndian.AppendUint64(make([]byte, 0, 24), uint64(c.holder))
	name = binary.BigEndian.AppendUint64(name, c.lane<<laneShift|n/writesPerName)
	return name, binary.BigEndian.AppendUint64(name[len(name):], n)
}

// needed returns the first and the last name that the row of each lane may have, and its least body.
func (all *allLanes) needed() (firsts, lasts, bodies [][]byte) {
	for i := range all {
		c := &all[i].count
		first, body := c.row(c.needed.Load())
		last, _ := c.row(^uint64(0))
		firsts, lasts, bodies = append(firsts, first), append(lasts, last), append(bodies, body)
	}
	return firsts, lasts, bodies
}

// beginCounts creates the rows. The Store must hold a journal.
func (all *allLanes) beginCounts(ctx context.Context, db querier) error {
	names, _, bodies := all.needed()
	rows, _ := db.Query(ctx, beginCount, names, bodies) // rows has the error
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

// queueCheck makes a transaction fail if the database lacks one of any lane. Its own count proves that only for
// those that had ended before the lane's last one began.
func (all *allLanes) queueCheck(b *pgx.Batch, journals []int32) {
	firsts, lasts, bodies := all.needed()
	b.Queue(checkCounts, firsts, lasts, bodies, journals)
}

// readCounts returns the numbers in the rows. whole is false if the database lacks a transaction that is needed.
func (all *allLanes) readCounts(ctx context.Context, db querier) (stored []uint64, whole bool, err error) {
	firsts, lasts, least := all.needed()
	rows, _ := db.Query(ctx, selectCounts, firsts, lasts, least) // rows has the error
	bodies, err := pgx.CollectRows(rows, pgx.RowTo[[]byte])
	for _, body := range bodies {
		if len(body) != 8 {
			return nil, false, err
		}
		stored = append(stored, binary.BigEndian.Uint64(body))
	}
	return stored, err == nil, err
}
