package postgres

import (
	"context"
	"fmt"
	"strings"

	"github.com/jackc/pgx/v5"
)

// Balancers must own their tables, since they create and drop partitions. So whoever changes the tables acts
// as their owner.

// tablesOwner selects the role that owns the tables, or else the empty schema if the user has its rights.
// It is NULL if there is neither.
const tablesOwner = `coalesce(
	(SELECT relowner FROM pg_class c JOIN pg_namespace n ON n.oid = relnamespace
		WHERE nspname = 'reparto' AND relname = 'meta'),
	(SELECT nspowner FROM pg_namespace WHERE nspname = 'reparto' AND ` + mayActAsSchemaOwner + `))`

const (
	mayActAsSchemaOwner = `pg_has_role(nspowner, 'usage') AND pg_has_role(nspowner, ` + setRole + `)`
	// setRole is the privilege that SET ROLE needs.
	setRole = `CASE WHEN current_setting('server_version_num')::int >= 160000 THEN 'set' ELSE 'member' END`
)

// actAsOwner makes the rest of tx act as the owner of the tables, if the user may.
func actAsOwner(ctx context.Context, tx pgx.Tx) error {
	_, err := tx.Exec(ctx, `SELECT set_config('role', rolname, true) FROM pg_roles
WHERE oid = `+tablesOwner+` AND rolname <> current_user AND pg_has_role(oid, `+setRole+`)`)
	return err
}

// chooseOwner returns the role to which the tables shall belong, and whether the user may act as it. That is
// wanted unless it is empty, or the present owner. New tables go to the owner of the database if the user has
// its rights, and otherwise to the user.
func chooseOwner(ctx context.Context, db querier, wanted string) (owner string, may bool, err error) {
	const databaseOwner = `(SELECT datdba FROM pg_database WHERE datname = current_database()
	AND to_regnamespace('reparto') IS NULL AND pg_has_role(datdba, 'usage') AND pg_has_role(datdba, ` + setRole + `))`
	const choose = `SELECT name, pg_has_role(name, ` + setRole + `) FROM coalesce(
	nullif($1::name, ''), pg_get_userbyid(coalesce(` + tablesOwner + `, ` + databaseOwner + `)), current_user) name`
	err = db.QueryRow(ctx, choose, wanted).Scan(&owner, &may)
	return owner, may, err
}

// selectStrays selects the statements that give the role $1 the tables and functions that it does not own.
const selectStrays = `SELECT format('ALTER TABLE reparto.%I OWNER TO %I', relname, $1::name) FROM pg_class c
WHERE relnamespace = 'reparto'::regnamespace AND relkind IN ('r', 'p')
AND pg_get_userbyid(relowner) <> $1::name AND ` + ownRelation + `
UNION ALL SELECT format('ALTER FUNCTION %s OWNER TO %I', oid::regprocedure, $1::name) FROM pg_proc p
WHERE pronamespace = 'reparto'::regnamespace AND pg_get_userbyid(proowner) <> $1::name
AND NOT EXISTS (SELECT FROM pg_depend WHERE classid = 'pg_proc'::regclass AND objid = p.oid AND deptype = 'e')`

// handOver gives everything in the schema to one role, and returns its name; see chooseOwner. It creates the
// schema if that is missing. It refuses a database that is not of this cluster.
func handOver(ctx context.Context, conn *pgx.Conn, cluster, wanted string) (owner string, err error) {
	err = pgx.BeginFunc(ctx, conn, func(tx pgx.Tx) error {
		has, err := lockVersion(ctx, tx, cluster)
		if err != nil {
			return err
		}
		var may bool
		if owner, may, err = chooseOwner(ctx, tx, wanted); err != nil {
			return err
		}
		if !may && wanted == "" && has >= len(steps) { // nothing is created
			return nil
		}
		role := pgx.Identifier{owner}.Sanitize()
		if !may {
			return fmt.Errorf("the tables must belong to the user %s, and this user can't act as it: "+
				"connect as that user, or GRANT %s TO this one", owner, role)
		}
		if err := createSchema(ctx, tx, role); err != nil {
			return err
		}
		if wanted != "" {
			if _, err := tx.Exec(ctx, "ALTER SCHEMA reparto OWNER TO "+role); err != nil {
				return err
			}
		}
		return reassign(ctx, tx, owner)
	})
	return owner, err
}

// reassign gives the tables and functions to owner.
func reassign(ctx context.Context, tx pgx.Tx, owner string) error {
	statements, err := selectStrings(ctx, tx, selectStrays, owner)
	if err != nil || len(statements) == 0 {
		return err
	}
	if err := pauseWrites(ctx, tx); err != nil {
		return err
	}
	_, err = tx.Exec(ctx, strings.Join(statements, "; "), pgx.QueryExecModeSimpleProtocol)
	return err
}

// createSchema creates the schema for role unless it exists. IF NOT EXISTS would need the right to create it.
func createSchema(ctx context.Context, tx pgx.Tx, role string) error {
	var exists bool
	err := tx.QueryRow(ctx, "SELECT EXISTS (SELECT FROM pg_namespace WHERE nspname = 'reparto')").Scan(&exists)
	if err != nil || exists {
		return err
	}
	_, err = tx.Exec(ctx, "CREATE SCHEMA reparto AUTHORIZATION "+role)
	return err
}
