package commands

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"slices"
	"strings"

	"github.com/spf13/cobra"

	"reparto/client"
	"reparto/internal/cli"
	"reparto/internal/cli/display"
)

const sendLong = `send puts a signal into the inbox of an enqueued task, and prints the signal's
ID once it is on disk. The task need not wait for it yet.

VALUE is sent as it is, and - reads it from standard input. If the handler
decodes it as JSON, a text needs its quotes. With --id, a repeat of the command
sends no second signal.`

// sentObject is a signal as --output json prints it.
type sentObject struct {
	TaskID   string `json:"task_id"`
	Name     string `json:"name"`
	SignalID string `json:"signal_id"`
	Existed  bool   `json:"existed"`
}

func newSend() *cobra.Command {
	c := &caller{}
	var signal client.Signal
	cmd := &cobra.Command{
		Use: "send [flags] ID NAME [VALUE]", Short: "Send a signal to the handler of an enqueued task", Long: sendLong,
		Example: "  client send chat-7 message '\"Where is my parcel?\"'\n" +
			"  client send --id evt-1 order-7 paid - <event.json",
		Args: cobra.RangeArgs(2, 3), DisableFlagsInUseLine: true,
		ValidArgsFunction: complete(&c.balancer, taskIDsIn(client.Scheduled, client.Queued, client.Running)),
	}
	c.addFlags(cmd.Flags())
	cmd.Flags().StringVar(&signal.ID, "id", "", "the signal's `ID` among those of its name (default: a new one)")
	withoutVariables(cmd.Flags(), "id")
	cmd.RunE = func(cmd *cobra.Command, args []string) error {
		if cmd.Flags().Changed("id") && signal.ID == "" {
			return cli.Usagef("--id is empty: give the signal's ID, or leave the flag out")
		}
		value := cmp.Or(args[2:]...)
		body := payloadFlags{given: []givenPayload{{text: value, inFile: value == "-"}}}
		values, err := body.read(cmd.Context(), cmd.InOrStdin())
		if err != nil {
			return err
		}
		signal.Name, signal.Value = args[1], []byte(values[0])
		return c.each(cmd, args[:1], func(ctx context.Context, id string) error { return c.send(ctx, id, signal) })
	}
	return cli.GuardDryRun(cmd)
}

func (c *caller) send(ctx context.Context, taskID string, signal client.Signal) error {
	sent, err := c.client.Send(ctx, taskID, signal)
	if errors.Is(err, client.ErrFateUnknown) {
		c.notef("the signal may have arrived: repeat the command with --id %s", display.Clean(sent.ID))
	}
	if err != nil {
		return err
	}
	if c.asJSON() {
		return c.json(sentObject{taskID, signal.Name, sent.ID, sent.Existed})
	}
	if sent.Existed {
		c.notef("the task has this signal already")
	}
	c.printf("%s\n", display.Clean(sent.ID))
	return nil
}

// signalFields returns the lines of get about a task's lives and signals.
func signalFields(t *client.TaskInfo) (all [][2]string) {
	if t.BegunAgain > 0 {
		all = append(all, [2]string{"begun again", display.Count(t.BegunAgain, "time", "times") + ", last " + display.Moment(t.BegunAgainAt)})
	}
	if len(t.AwaitedSignals) > 0 {
		all = append(all, [2]string{"awaits signal", display.Clean(strings.Join(t.AwaitedSignals, ", "))})
	}
	if len(t.Signals) > 0 {
		all = append(all, [2]string{"signals", fmt.Sprintf("%d, %d unread", len(t.Signals), t.UnreadSignals)})
	}
	return all
}

var signalColumns = []display.Column{
	{Head: "SIGNAL", Least: 10}, {Head: "ID", Rank: 2}, {Head: "SENT", Rank: 1},
	{Head: "SENT BY", Least: 10, Rank: 1}, {Head: "TAKEN BY", Least: 10}, {Head: "VALUE", Least: 12},
}

// printSignals prints the latest signals of a task.
func (c *caller) printSignals(signals []client.TaskSignal) error {
	if len(signals) == 0 {
		return nil
	}
	c.printf("\n")
	if earlier := len(signals) - maxShownSteps; earlier > 0 && !c.wide {
		c.printf("%s left out; --wide shows all\n", display.Count(earlier, "earlier signal is", "earlier signals are"))
		signals = signals[earlier:]
	}
	var rows [][]string
	for _, s := range signals {
		takenBy := cmp.Or(display.Clean(s.TakenBy), "(unread)")
		rows = append(rows, []string{
			display.Clean(s.Name), display.Clean(s.ID), display.Moment(s.Sent), display.Clean(s.SentBy), takenBy, c.savedValue(s.Value, s.Size),
		})
	}
	return c.table(withoutEmptyColumns(slices.Clone(signalColumns), rows, "SENT BY"))
}

// takenText describes what a receive has taken, given the names of these signals.
func takenText(names []string) string {
	switch len(names) {
	case 0:
		return "no signal"
	case 1:
		return "signal " + names[0]
	default:
		return display.Count(len(names), "signal", "signals")
	}
}
