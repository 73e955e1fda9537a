package commands

import (
	"context"
	"encoding/json"
	"fmt"
	"strings"
	"time"

	"github.com/spf13/cobra"
	"google.golang.org/grpc"

	"reparto/internal/cli"
	"reparto/internal/cli/display"
	"reparto/internal/cli/doctor"
	"reparto/internal/cli/storetools"
	"reparto/internal/host/flagunit"
	"reparto/internal/text/redact"
	"reparto/internal/text/visible"
)

// doctorFlags are the command's flags, with those for the balancer.
type doctorFlags struct {
	balancer      cli.Peer
	timeout, idle time.Duration
	expiryWarning time.Duration
	largest       int
	output        cli.Choice
	json          bool
	database      string
	rabbitmq      string
	blobs         string
	blobLife      time.Duration
	cluster       *string
}

func newDoctor() *cobra.Command {
	d := &doctorFlags{output: cli.Choice{Value: "text", Allowed: []string{"text", "json"}}}
	cmd := &cobra.Command{
		Use: "doctor [flags]", Short: "Test the connection to a balancer, and the proxies between", Args: cobra.NoArgs, DisableFlagsInUseLine: true,
		Long: `doctor tests the connection to a balancer through the same proxies and
firewalls that clients and workers use. It prints one line per check: ok, warn,
FAIL or skip, and a remedy. If a proxy is at fault, the settings to change
follow. No task and no worker remain. Exit codes: 0 no check failed, 1 one did,
3 no connection.

It takes seconds. To test idle streams, give --idle more than the idle limits
of the proxies, which are often 60 s.

With --database it examines the PostgreSQL database of several balancers
instead, and needs no balancer. It changes nothing there. --rabbitmq and --blobs
do the same for the RabbitMQ server and the blob store.`,
		Example: `  client doctor --balancer balancer.example:443 --tls
  client doctor --balancer balancer.example:443 --tls --idle 90s
  client doctor --database postgres:///reparto
  client doctor --rabbitmq amqp://localhost
  client doctor --output json | jq -r 'select(.status == "FAIL").check'`,
	}
	f := cmd.Flags()
	f.SortFlags = false
	d.balancer.AddFlags(f)
	f.DurationVar(&d.idle, "idle", 0, "test streams that are idle for this `TIME`; 0: none")
	flagunit.Size(f, &d.largest, "largest", 0, "try messages up to this many `BYTES`; 0: the balancer's own limit, -1: none")
	f.DurationVar(&d.expiryWarning, "expiry-warning", 30*24*time.Hour, "warn of certificates that expire within this time")
	f.DurationVar(&d.timeout, "timeout", 10*time.Second, "how long each connection and each call may take; large messages three times as long")
	f.StringVar(&d.blobs, "blobs", "", "examine this blob store and no balancer: a `LOCATION` as in the balancers' --blobs")
	f.DurationVar(&d.blobLife, "blob-life", 15*24*time.Hour, "with --blobs: how long a task exists at most, with its retention and a day more")
	f.StringVar(&d.database, "database", "", "examine this database and no balancer: a `URL` as in the balancers' --store")
	f.StringVar(&d.rabbitmq, "rabbitmq", "", "examine this RabbitMQ server and no balancer: a `URL` as in the balancers' --link")
	d.cluster = storetools.ClusterFlag(cmd)
	f.Var(&d.output, "output", "text, or json: one object per line, the checks and then the advice")
	f.BoolVar(&d.json, "json", false, "the same as --output json")
	cmd.RunE = func(cmd *cobra.Command, _ []string) error {
		if err := d.validate(); err != nil {
			return cli.Exit(cli.Usage, err)
		}
		if d.database != "" || d.rabbitmq != "" || d.blobs != "" {
			return d.examineServers(cmd)
		}
		return d.examine(cmd)
	}
	return cmd
}

func (d *doctorFlags) validate() error {
	switch {
	case d.timeout <= 0:
		return fmt.Errorf("--timeout is %v; give more than 0", d.timeout)
	case d.expiryWarning <= 0:
		return fmt.Errorf("--expiry-warning is %v; give more than 0", d.expiryWarning)
	case d.idle < 0:
		return fmt.Errorf("--idle is %v; give 0 or more", d.idle)
	case d.largest < -1:
		return fmt.Errorf("--largest is %d; give a number of bytes, 0 for the balancer's own limit, or -1 for none", d.largest)
	}
	if d.database != "" && !storetools.IsPostgres(d.database) {
		return fmt.Errorf("--database is %q; give a URL such as postgres://HOST/DATABASE", redact.URL(d.database))
	}
	if d.rabbitmq != "" {
		if err := doctor.CheckRabbitMQ(d.rabbitmq); err != nil {
			return fmt.Errorf("--rabbitmq: %w", err)
		}
	}
	return d.balancer.Check()
}

func (d *doctorFlags) examine(cmd *cobra.Command) error {
	first, err := d.balancer.Dial(cmd.Context(), nil) // also reads the TLS and token files
	if err != nil {
		return err
	}
	_ = first.Close() // it was never used
	o := doctor.Options{
		Target: d.balancer.Target, ServerName: d.balancer.ServerName(), Timeout: d.timeout, ExpiryWarning: d.expiryWarning,
		Idle: d.idle, Largest: d.largest, CommandFlags: cli.PeerArguments(cmd.Flags()),
		Dial: func(more ...grpc.DialOption) (*grpc.ClientConn, error) {
			return d.balancer.Dial(cmd.Context(), nil, more...)
		},
	}
	if d.balancer.TLS() {
		o.Credentials = d.balancer.Credentials()
	}
	o.Certificate = d.balancer.Certificate()
	out := &watched{w: cmd.OutOrStdout()}
	asJSON := d.json || d.output.Value == "json"
	report, err := doctor.Examine(cmd.Context(), o, func(f doctor.Finding) { printFinding(out, f, asJSON) })
	for i, a := range report.Advice {
		printAdvice(out, a, asJSON, i == 0)
	}
	return reportExit(cmd, out, report, err)
}

// examineServers examines each server that a flag names.
func (d *doctorFlags) examineServers(cmd *cobra.Command) error {
	out, all := &watched{w: cmd.OutOrStdout()}, &doctor.Report{Reached: true}
	notify := func(f doctor.Finding) {
		all.Findings = append(all.Findings, f)
		printFinding(out, f, d.json || d.output.Value == "json")
	}
	run := func(examine func(context.Context) *doctor.Report) {
		ctx, cancel := context.WithTimeout(cmd.Context(), d.timeout)
		defer cancel()
		if !examine(ctx).Reached {
			all.Reached = false
		}
	}
	if d.database != "" {
		run(func(ctx context.Context) *doctor.Report {
			return doctor.ExamineDatabase(ctx, d.database, *d.cluster, notify)
		})
	}
	if d.rabbitmq != "" {
		run(func(ctx context.Context) *doctor.Report {
			return doctor.ExamineRabbitMQ(ctx, d.rabbitmq, *d.cluster, notify)
		})
	}
	if d.blobs != "" {
		run(func(ctx context.Context) *doctor.Report { return doctor.ExamineBlobs(ctx, d.blobs, d.blobLife, notify) })
	}
	return reportExit(cmd, out, all, nil)
}

// reportExit returns the error with the exit code for a report.
func reportExit(cmd *cobra.Command, out *watched, report *doctor.Report, err error) error {
	switch {
	case cli.IsClosedOutput(out.failed()): // the reader has closed the output
		return nil
	case cmd.Context().Err() != nil:
		return cli.Exit(cli.Interrupted, nil)
	case err != nil:
		return err
	case out.failed() != nil:
		return out.failed()
	case !report.Reached:
		return cli.Exit(cli.NoConnection, nil)
	case report.Failed():
		return cli.Exit(cli.Failed, nil)
	}
	return nil
}

// printFinding writes a finding; out keeps the error.
func printFinding(out *watched, f doctor.Finding, asJSON bool) {
	if asJSON {
		if f.Command != "" {
			f.Do += `: "` + f.Command + `"`
		}
		printObject(out, f)
		return
	}
	head := fmt.Sprintf("%-4s  %-18s  ", f.Status, f.Check)
	text := display.Clean(f.Said)
	if f.Do != "" {
		text += ". Do: " + display.Clean(f.Do)
	}
	width, _ := cli.TerminalSize(out.w)
	switch {
	case f.Command == "":
		text = display.Wrap(text, width, len(head))
	case width > len(head): // a command is never broken, so that it can be pasted
		text = display.Wrap(text+":", width, len(head)) + "\n" + strings.Repeat(" ", len(head)) + f.Command
	default:
		text += `: "` + f.Command + `"`
	}
	_, _ = fmt.Fprintln(out, head+text)
}

func printAdvice(out *watched, a doctor.Advice, asJSON, first bool) {
	if asJSON {
		printObject(out, struct {
			Check string `json:"check"`
			doctor.Advice
		}{"advice", a})
		return
	}
	heading := "If it is " + a.Proxy + ", change:"
	if a.Because != "" {
		heading = "Change in the configuration of " + a.Proxy + " (to judge by " + display.Clean(a.Because) + "):"
	}
	if first {
		heading = "\n" + heading
	}
	_, _ = fmt.Fprintln(out, heading)
	for _, l := range a.Lines {
		_, _ = fmt.Fprintln(out, "    "+display.Clean(l))
	}
}

func printObject(out *watched, v any) {
	e := json.NewEncoder(visible.JSONWriter(out))
	e.SetEscapeHTML(false)
	_ = e.Encode(v) // our types always marshal; out keeps write errors
}
