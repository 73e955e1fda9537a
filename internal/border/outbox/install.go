package outbox

import (
	"context"
	_ "embed"
	"errors"
	"fmt"

	"github.com/jackc/pgx/v5"
)

// SQL creates the schema reparto_outbox, or upgrades any earlier version. A later version is a
// further file that does so too; sdk/python/generate copies the newest.
//
//go:embed schema/8.sql
var SQL string

const (
	// SchemaVersion is what reparto_outbox.schema_version() returns after SQL.
	SchemaVersion = 8
	// rowVersion is what reparto_outbox.version() returns. Raising it stops all released relays.
	rowVersion = 1
)

// lockKey is that of the advisory lock which SQL takes, and a relay during a round. It spells "rprt", "obox".
const lockKey = "1919971956, 1868722040"

var (
	// ErrNotInstalled means that the database has no outbox.
	ErrNotInstalled = errors.New(`the database has no outbox: run "reparto-outbox install", or the output of "reparto-outbox sql"`)
	// ErrNotOwner means that the database has an earlier outbox, which still works.
	ErrNotOwner = errors.New(`this role may not upgrade the outbox: run "reparto-outbox install" as its owner`)
)

// Install creates or upgrades the outbox. It returns the version that it has found; 0 for none.
func Install(ctx context.Context, conn *pgx.Conn) (found int, err error) {
	if found, err = installedVersion(ctx, conn); err != nil || found >= SchemaVersion {
		return found, err
	}
	_, err = transact(ctx, conn, func(tx pgx.Tx) (any, error) { return tx.Exec(ctx, SQL) })
	if found > 0 && hasCode(err, noPrivilege) {
		err = ErrNotOwner
	}
	return found, err
}

func installedVersion(ctx context.Context, conn *pgx.Conn) (version int, err error) {
	if err = CheckVersion(ctx, conn); err == nil {
		err = conn.QueryRow(ctx, "SELECT reparto_outbox.schema_version()").Scan(&version)
	}
	switch {
	case errors.Is(err, ErrNotInstalled):
		return 0, nil
	case hasCode(err, noFunction):
		return 1, nil
	}
	return version, err
}

// CheckVersion returns an error unless the database has an outbox that this package can use.
func CheckVersion(ctx context.Context, conn *pgx.Conn) error {
	var installed int
	err := conn.QueryRow(ctx, "SELECT reparto_outbox.version()").Scan(&installed)
	if hasCode(err, noSchema, noFunction) {
		return ErrNotInstalled
	}
	if err == nil && installed != rowVersion {
		return fmt.Errorf("the outbox has rows of version %d, and this program knows %d: use a newer one", installed, rowVersion)
	}
	return err
}
