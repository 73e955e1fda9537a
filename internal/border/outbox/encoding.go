package outbox

import (
	"context"
	"strconv"
	"strings"

	"github.com/jackc/pgx/v5"
)

// refuseUnreadable refuses the rows whose options have no form in UTF-8, since one of them fails a
// whole read. Version 1 of the schema accepts them in encodings such as SQL_ASCII and WIN1252.
func refuseUnreadable(ctx context.Context, conn *pgx.Conn) error {
	const each = `DO $$ DECLARE r record; BEGIN
		FOR r IN SELECT seq, options FROM reparto_outbox.task WHERE refusal IS NULL AND options::text ~ '[^ -~]' LOOP
			BEGIN
				PERFORM convert_to(r.options::text, 'UTF8');
			EXCEPTION WHEN data_exception THEN
				UPDATE reparto_outbox.task SET refusal = 'invalid options: a character has no form in UTF-8' WHERE seq = r.seq;
			END;
		END LOOP;
	END $$`
	_, err := transact(ctx, conn, func(tx pgx.Tx) (any, error) { return tx.Exec(ctx, each) })
	return err
}

// storable replaces or escapes the characters of a text that the database may be unable to store.
func storable(conn *pgx.Conn, text string) string {
	if conn.PgConn().ParameterStatus("server_encoding") == "UTF8" {
		return strings.ReplaceAll(strings.ToValidUTF8(text, "\uFFFD"), "\x00", "\uFFFD")
	}
	quoted := strconv.QuoteToASCII(text)
	return strings.ReplaceAll(quoted[1:len(quoted)-1], `\"`, `"`)
}
