package balancer

import (
	"strconv"
	"strings"

	"github.com/spf13/cobra"
	"github.com/spf13/pflag"

	"reparto/internal/cli"
	"reparto/internal/server"
	"reparto/internal/text/parse"
)

// outboxFlag is the value of --outbox, which makes the balancer enqueue the tasks from the database's outbox table. The
// value is true, false, or the name of a principal. A name means true, and makes that principal the owner of the tasks.
type outboxFlag server.Outbox

func (o *settings) addOutboxFlag(f *pflag.FlagSet) {
	const usage = "with a postgres: store: relay the tasks that an application commits to the outbox of that database; " +
		"with --auth, give --outbox=NAME, the principal that owns them"
	f.VarPF((*outboxFlag)(&o.Outbox), "outbox", "", usage).NoOptDefVal = "true"
}

// checkNoArgs is like cobra.NoArgs, but explains the mistake of writing "--outbox NAME" for "--outbox=NAME".
func (o *settings) checkNoArgs(cmd *cobra.Command, args []string) error {
	isBare := o.Outbox == server.Outbox{Relay: true}
	if len(args) > 0 && isBare {
		return cli.Usagef("the balancer takes no arguments: to name a principal, write --outbox=NAME")
	}
	return cobra.NoArgs(cmd, args)
}

// String, Set and Type implement pflag.Value.
func (o *outboxFlag) String() string {
	if o.Principal != "" {
		return o.Principal
	}
	return strconv.FormatBool(o.Relay)
}

func (o *outboxFlag) Set(text string) error {
	name := strings.TrimSpace(text)
	*o = outboxFlag{Relay: name != "", Principal: name}
	if on, err := parse.Bool(name); err == nil {
		*o = outboxFlag{Relay: on}
	}
	return nil
}

func (*outboxFlag) Type() string { return "NAME" }
