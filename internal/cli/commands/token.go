package commands

import (
	"encoding/json"
	"fmt"
	"strconv"
	"time"

	"github.com/spf13/cobra"

	"reparto/internal/api/auth"
	"reparto/internal/cli"
	"reparto/internal/text/timespan"
	"reparto/internal/text/visible"
)

func newToken() *cobra.Command {
	c := &cobra.Command{Use: "token", Short: "Make tokens for clients and workers", Args: cobra.NoArgs}
	c.AddCommand(newTokenNew())
	return c
}

const maxExpires = 36500 * 24 * time.Hour

func newTokenNew() *cobra.Command {
	var expires time.Duration
	output := cli.Choice{Value: "text", Allowed: []string{"text", "json"}}
	cmd := &cobra.Command{
		Use: "new [flags]", Short: "Make a token, and its line for a balancer's auth file", Args: cobra.NoArgs, DisableFlagsInUseLine: true,
		Long: `new makes a token for a client or a worker, and its line for a balancer's auth
file. The token is shown only now. The line belongs to the "tokens" of a
principal; it does not reveal the token. No balancer is needed.`,
		Example: `  client token new
  client token new --expires 90d
  client token new --output json > shop.json`,
	}
	f := cmd.Flags()
	f.SortFlags = false
	f.DurationVar(&expires, "expires", 0, "how long the token is valid, such as 90d (default for ever)")
	f.Var(&output, "output", "text, or json: an object with token, hash, expires and line")
	cmd.RunE = func(cmd *cobra.Command, _ []string) error {
		var until time.Time
		switch {
		case cmd.Flags().Changed("expires") && (expires < time.Second || expires > maxExpires):
			return cli.Usagef("--expires is %v; give 1s to 100 years, or leave it out for a token that is valid for ever", timespan.Exact(expires))
		case expires != 0:
			until = time.Now().Add(expires).UTC().Truncate(time.Second)
		}
		out := &watched{w: cmd.OutOrStdout()}
		err := printToken(out, output.Value == "json", until)
		if cli.IsClosedOutput(out.failed()) { // the reader has closed the output
			return nil
		}
		return err
	}
	return cmd
}

// tokenObject is a new token as --output json prints it.
type tokenObject struct {
	Token   string     `json:"token"`
	Hash    string     `json:"hash"`
	Expires *time.Time `json:"expires,omitempty"`
	Line    string     `json:"line"` // for the auth file
}

func printToken(out *watched, asJSON bool, until time.Time) error {
	o := &tokenObject{}
	o.Token, o.Hash = auth.NewToken()
	o.Line = strconv.Quote(o.Hash)
	if !until.IsZero() {
		o.Expires = &until
		o.Line = fmt.Sprintf("{hash: %q, expires: %s}", o.Hash, until.Format(time.RFC3339))
	}
	if asJSON {
		return json.NewEncoder(visible.JSONWriter(out)).Encode(o)
	}
	_, err := fmt.Fprintf(out, "token:\n  %s\nline for the balancer's auth file:\n  %s\n", o.Token, o.Line)
	return err
}
