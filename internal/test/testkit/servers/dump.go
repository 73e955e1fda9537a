package servers

import (
	"bytes"
	"regexp"
)

// restrict matches the commands that only recent versions of psql know.
var restrict = regexp.MustCompile(`(?m)^\\(un)?restrict .*\n`)

// Dump returns the content of a database as SQL, for Restore.
func (p *Postgres) Dump(t T, url string) []byte {
	t.Helper()
	var complaint bytes.Buffer
	dump := p.command("pg_dump", "--no-owner", url)
	dump.Stderr = &complaint
	sql, err := dump.Output()
	if err != nil {
		t.Fatalf("pg_dump: %v\n%s", err, &complaint)
	}
	return restrict.ReplaceAll(sql, nil)
}

// Restore is like Database, with the content of a dump.
func (p *Postgres) Restore(t T, sql []byte) (url string) {
	t.Helper()
	url = p.Database(t)
	restore := p.command("psql", "--no-psqlrc", "--quiet", "--set", "ON_ERROR_STOP=1", url)
	restore.Stdin = bytes.NewReader(sql)
	if out, err := restore.CombinedOutput(); err != nil {
		t.Fatalf("psql: %v\n%s", err, out)
	}
	return url
}
