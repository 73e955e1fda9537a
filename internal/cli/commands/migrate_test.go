package commands

import (
	"bytes"
	"strings"
	"testing"

	"reparto/internal/cli"
	"reparto/internal/test/testkit"
	"reparto/internal/test/testkit/servers"
)

func TestStoreMigrate_EmptyDatabase_CreatesTheTablesOnce(t *testing.T) {
	testkit.Long(t)
	t.Parallel()
	database := servers.SharedPostgres(t).Database(t)
	ofORM := strings.Replace(database, "postgres:", "postgresql+psycopg:", 1) + "&schema=public"
	for _, c := range []struct {
		args []string
		code int
		want string
	}{
		{[]string{database}, cli.OK, "the tables had version 0 (0: none), and have version "},
		{[]string{database}, cli.OK, " already\n"},
		{[]string{ofORM}, cli.OK, " already\n"},
		{[]string{"--owner", "nobody", database}, cli.Failed, `role "nobody" does not exist`},
		{[]string{"--cluster", "other", database}, cli.Failed, `the database belongs to the cluster "reparto"`},
	} {
		var out bytes.Buffer
		code := Run(t.Context(), append([]string{"store", "migrate"}, c.args...), strings.NewReader(""), &out, &out)
		if code != c.code || !strings.Contains(out.String(), c.want) {
			t.Errorf("%q: exit code %d, %q; want %d, %q", c.args, code, &out, c.code, c.want)
		}
	}
}

func TestStoreMigrate_NoDatabase_SaysWhy(t *testing.T) {
	for store, c := range map[string]struct {
		code int
		want string
	}{
		"file:reparto-data":                             {cli.Usage, "give its URL, such as postgres:///reparto"},
		"postgres://me:pw@" + testkit.FreePort(t) + "/": {cli.NoConnection, "check that PostgreSQL runs"},
	} {
		var errs bytes.Buffer
		code := Run(t.Context(), []string{"store", "migrate", store}, strings.NewReader(""), &errs, &errs)
		if code != c.code || !strings.Contains(errs.String(), c.want) || strings.Contains(errs.String(), "pw") {
			t.Errorf("%s: exit code %d, %q; want %d, %q", store, code, &errs, c.code, c.want)
		}
	}
}
