package outbox

import (
	"context"
	"encoding/json"
	"errors"
	"fmt"
	"io"
	"slices"
	"strconv"
	"strings"
	"text/tabwriter"
	"time"

	"github.com/jackc/pgx/v5"
	"github.com/spf13/cobra"
	"github.com/spf13/pflag"

	"reparto/internal/border/outbox"
	"reparto/internal/cli"
	"reparto/internal/host/location"
	"reparto/internal/store/postgres/pgdial"
	"reparto/internal/text/timespan"
	"reparto/internal/text/visible"
)

const connectTimeout = 15 * time.Second

// database is the application's PostgreSQL.
type database struct{ url string }

func (d *database) addFlag(s *pflag.FlagSet) {
	s.StringVar(&d.url, "from", "", "`URL` of the application's PostgreSQL, as for psql: postgres://USER:PASSWORD@HOST/DATABASE. Other users can read a command line: set a password in the environment or a file")
	cli.OwnVariable(s, "from", "REPARTO_OUTBOX_FROM") // REPARTO_FROM names the queues of amqp
}

func (d *database) server() (pgdial.Server, error) {
	if d.url == "" {
		return pgdial.Server{}, errors.New("no database is given; name it with --from postgres://HOST/DATABASE")
	}
	url, err := location.Location(d.url)
	if err != nil {
		return pgdial.Server{}, fmt.Errorf("--from: %w", err)
	}
	server, err := pgdial.New(url)
	if err != nil {
		return server, fmt.Errorf("--from: %w", err)
	}
	return server, nil
}

// with connects, and calls do.
func (d *database) with(ctx context.Context, do func(*pgx.Conn) error) error {
	server, err := d.server()
	if err != nil {
		return cli.Exit(cli.Usage, err)
	}
	connecting, cancel := context.WithTimeout(ctx, connectTimeout)
	defer cancel()
	conn, err := server.Connect(connecting)
	if err != nil {
		return err
	}
	defer func() { _ = conn.Close(ctx) }() // all is committed
	return do(conn)
}

// withOutbox is with, for a database that must have an outbox.
func (d *database) withOutbox(ctx context.Context, do func(*pgx.Conn) error) error {
	return d.with(ctx, func(conn *pgx.Conn) error {
		if err := outbox.CheckVersion(ctx, conn); err != nil {
			return err
		}
		return do(conn)
	})
}

// command returns a subcommand with --from. Its only argument, if it has one, is the URL too.
func (d *database) command(use, short string, run func(*cobra.Command) error) *cobra.Command {
	c := &cobra.Command{Use: use + " [URL]", Short: short, Args: cobra.MaximumNArgs(1), RunE: func(c *cobra.Command, args []string) error {
		if len(args) == 1 {
			d.url = args[0]
		}
		return run(c)
	}}
	d.addFlag(c.Flags())
	return c
}

func newInstall() *cobra.Command {
	d := &database{}
	return d.command("install", "Create the schema reparto_outbox, or upgrade it", func(c *cobra.Command) error {
		return d.with(c.Context(), func(conn *pgx.Conn) error {
			found, err := outbox.Install(c.Context(), conn)
			done := "the database has the outbox already"
			switch {
			case errors.Is(err, outbox.ErrNotOwner): // a relay's start script may run install
				c.PrintErrln("warning:", err)
			case err != nil:
				return err
			case found == 0:
				done = "installed the outbox"
			case found < outbox.SchemaVersion:
				done = fmt.Sprintf("upgraded the outbox from version %d to %d", found, outbox.SchemaVersion)
			}
			_, err = fmt.Fprintln(c.OutOrStdout(), done)
			return err
		})
	})
}

func newSQL() *cobra.Command {
	return &cobra.Command{Use: "sql", Short: "Print what install runs, for your own migrations", Args: cobra.NoArgs, RunE: func(c *cobra.Command, _ []string) error {
		_, err := io.WriteString(c.OutOrStdout(), outbox.SQL)
		return err
	}}
}

func newStatus() *cobra.Command {
	d, output, limit := &database{}, cli.Choice{Value: "text", Allowed: []string{"text", "json"}}, 0
	c := d.command("status", "Show how many tasks and signals wait, and those that were refused", func(c *cobra.Command) error {
		if limit < 0 {
			return cli.Usagef("--limit is %d; give 0 or more", limit)
		}
		return d.withOutbox(c.Context(), func(conn *pgx.Conn) error {
			s, err := outbox.ReadStatus(c.Context(), conn)
			if err != nil {
				return err
			}
			refused, err := outbox.ListRefused(c.Context(), conn, limit)
			if err != nil {
				return err
			}
			if output.Value == "json" {
				return json.NewEncoder(visible.JSONWriter(c.OutOrStdout())).Encode(map[string]any{
					"rows": s.Rows, "oldest_seconds": s.Oldest.Seconds(), "refused_rows": s.Refused, "refused": refused,
					"distant_rows": s.Distant,
				})
			}
			return printStatus(c.OutOrStdout(), s, refused)
		})
	})
	c.Flags().Var(&output, "output", "the form of the output")
	c.Flags().IntVar(&limit, "limit", 100, "list at most this many refused tasks and signals")
	return c
}

func printStatus(to io.Writer, s outbox.Status, refused []outbox.Refused) error {
	text := fmt.Sprint("waiting: ", s.Rows)
	if s.Rows > 0 {
		text += ", the oldest for " + timespan.Exact(s.Oldest.Round(time.Second))
	}
	lines := []string{text, fmt.Sprint("refused: ", s.Refused)}
	if s.Distant > 0 {
		lines = append(lines, fmt.Sprint("waiting for a distant time: ", s.Distant))
	}
	if len(refused) > 0 {
		lines = append(lines, "", "ID\tFUNCTION\tCREATED\tREFUSAL")
	}
	for _, r := range refused {
		what := r.Function
		if r.Signal != "" {
			what = "signal " + r.Signal
		}
		columns := []string{printable(r.ID), printable(what), r.CreatedAt.UTC().Format(time.RFC3339), printable(r.Refusal)}
		lines = append(lines, strings.Join(columns, "\t"))
	}
	if more := s.Refused - int64(len(refused)); more > 0 && len(refused) > 0 {
		lines = append(lines, fmt.Sprintf("and %d more; --limit lists them", more))
	}
	table := tabwriter.NewWriter(to, 0, 0, 2, ' ', 0)
	_, err := fmt.Fprintln(table, strings.Join(lines, "\n"))
	return errors.Join(err, table.Flush())
}

// printable quotes a text if a terminal would not show it as it is.
func printable(text string) string {
	if strings.ContainsFunc(text, func(r rune) bool { return !strconv.IsGraphic(r) }) {
		return strconv.QuoteToGraphic(text)
	}
	return text
}

// newChange returns a command that changes refused rows.
func newChange(use, short, done string, change func(context.Context, *pgx.Conn, []string) ([]string, error)) *cobra.Command {
	d, all := &database{}, false
	c := &cobra.Command{Use: use + " --from URL ID...", Short: short, RunE: func(c *cobra.Command, ids []string) error {
		if all == (len(ids) > 0) {
			return cli.Usagef("give either the IDs of refused tasks or --all")
		}
		if all {
			ids = nil
		}
		return d.withOutbox(c.Context(), func(conn *pgx.Conn) error {
			changed, err := change(c.Context(), conn, ids)
			if err != nil {
				return err
			}
			if _, err := fmt.Fprintf(c.OutOrStdout(), "%s: %d\n", done, len(changed)); err != nil {
				return err
			}
			slices.Sort(changed)
			missing := slices.DeleteFunc(ids, func(id string) bool { _, found := slices.BinarySearch(changed, id); return found })
			if len(missing) > 0 {
				return fmt.Errorf("no refused task or signal has the ID %.200q; status lists them", missing[:min(len(missing), 10)])
			}
			return nil
		})
	}}
	d.addFlag(c.Flags())
	c.Flags().BoolVar(&all, "all", false, "all refused tasks and signals, in place of IDs")
	cli.NoVariable(c.Flags(), "all")
	return cli.GuardDryRun(c)
}
