package main

import (
	"github.com/spf13/cobra"

	"reparto/internal/cli"
	"reparto/internal/host/redact"
	"reparto/internal/store/postgres"
)

const migrateLong = `migrate creates the tables of a PostgreSQL database, or changes those of an
older version, as a balancer does when it starts. Use it if the balancers' user
must not change tables (--migrate never). It loses no task, and balancers of the
previous version can go on working. It waits for open transactions, such as a
dump, and continues after an interruption.

DATABASE is the URL that the balancers have as --store. Keep the password out of
it, where others can see it: use PGPASSFILE or PGPASSWORD.`

func newMigrate() *cobra.Command {
	var cluster *string
	c := &cobra.Command{
		Use: "migrate [flags] DATABASE", Short: "Create or change the tables of a PostgreSQL store", Long: migrateLong, Args: cobra.ExactArgs(1),
		Example: "  client store migrate postgres:///reparto", DisableFlagsInUseLine: true,
		RunE: func(cmd *cobra.Command, args []string) error {
			if !isPostgres(args[0]) {
				return cli.Usagef("store %q: only a database has tables; give its URL, such as postgres:///reparto", redact.URL(args[0]))
			}
			from, to, err := postgres.Migrate(cmd.Context(), args[0], *cluster)
			if cmd.Context().Err() != nil {
				return cli.Exit(cli.Interrupted, nil)
			}
			if err != nil {
				return err
			}
			if from == to {
				cmd.Printf("the tables have version %d already\n", to)
				return nil
			}
			cmd.Printf("the tables had version %d (0: none), and have version %d now\n", from, to)
			return nil
		},
	}
	cluster = clusterFlag(c)
	return c
}
