package postgres

import (
	"fmt"
	"regexp"
	"testing"

	"github.com/jackc/pgx/v5"
)

func TestOpen_SequencesWereNotCopied_RaisesThemAll(t *testing.T) {
	t.Parallel()
	url := database(t)
	closeStore(t, open(t, url, "a"))
	execute(t, url, `INSERT INTO reparto.journal
(id, name, epoch, beat, holder, holder_name, address, build, since, settled)
OVERRIDING SYSTEM VALUE VALUES (40, 'b', 1, 1, NULL, 'b', '', '', now(), 60)`,
		"INSERT INTO reparto.mail (id, journal, kind, body) OVERRIDING SYSTEM VALUE VALUES (50, 40, 0, '')",
		"INSERT INTO reparto.shelf_change VALUES (40, '', 1, 1, 1)")
	s, conn := open(t, url, "a"), session(t, url)
	const tens = `SELECT string_agg(coalesce(last_value / 10, 0)::text, ' ' ORDER BY sequencename) FROM pg_sequences`
	if got := ask(t, conn, tens); got != "4 5 6" {
		t.Errorf("the sequences are at %s tens; want 4 5 6, and each one in the list sequences", got)
	}
	if got := ask(t, conn, "SELECT settled::text FROM reparto.journal WHERE id = 40"); got != "0" {
		t.Errorf("the changes up to %s are still hidden", got)
	}
	check(t, s.raiseSequences(t.Context()))
	if got := ask(t, conn, tens); got != "4 5 6" {
		t.Errorf("the sequences went back to %s tens", got)
	}
}

func TestRaise_RoleMayOnlyUseTheSequence_NamesTheGrantThatHelps(t *testing.T) {
	t.Parallel()
	url := database(t)
	s := open(t, url, "a")
	tx, err := session(t, url).Begin(t.Context()) // its rollback drops the role
	check(t, err)
	defer func() { check(t, tx.Rollback(t.Context())) }()
	role := "user_of_" + s.Database
	raiseAfter := func(grant string) error {
		_, err := tx.Exec(t.Context(), "RESET ROLE; "+grant+" TO "+role+"; SET ROLE "+role)
		check(t, err)
		mail := sequence{table: "reparto.mail", column: "id", highest: "SELECT 50"}
		return pgx.BeginFunc(t.Context(), tx, func(tx pgx.Tx) error { return mail.raise(t.Context(), tx, s.o.Log) })
	}
	check(t, raiseAfter("CREATE ROLE "+role+"; GRANT USAGE ON SCHEMA reparto"))
	err = raiseAfter("GRANT USAGE ON SEQUENCE reparto.mail_id_seq")
	advice := regexp.MustCompile(`GRANT .* ON SEQUENCE \S+`).FindString(fmt.Sprint(err))
	if advice == "" {
		t.Fatalf("got %v; want a GRANT", err)
	}
	check(t, raiseAfter(advice))
}
