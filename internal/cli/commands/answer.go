package commands

import (
	"cmp"
	"context"

	"github.com/spf13/cobra"

	"reparto/client"
	"reparto/internal/cli"
)

func newAnswer() *cobra.Command {
	c := &caller{}
	var reason string
	var body payloadFlags
	cmd := &cobra.Command{
		Use: "answer [flags] ID [RESULT]", Short: "Give a manual task its result, or fail it", Args: cobra.RangeArgs(1, 2), DisableFlagsInUseLine: true,
		Long: "Give a manual task its result, or fail it.\n\nThe first answer wins: a repeat of it succeeds, and another one is refused.\n" +
			"If RESULT is -, it is read from standard input, whole and unchanged.",
		Example: "  client answer ok-7 yes\n  client answer --fail REJECTED ok-7 'too expensive'",
		RunE: func(cmd *cobra.Command, args []string) error {
			fails := cmd.Flags().Changed("fail")
			switch n := len(args) - 1 + len(body.given); {
			case fails && reason == "":
				return cli.Usagef("--fail is empty: give a reason such as REJECTED")
			case n > 1:
				return cli.Usagef("a task has one answer: give RESULT or one --file")
			case n == 0 && !fails:
				return cli.Usagef("the answer is missing: give RESULT, which may be '', or --file or --fail")
			}
			if len(args) == 2 && args[1] == "-" {
				body.given, args = []givenPayload{{text: "-", inFile: true}}, args[:1]
			}
			texts, err := body.read(cmd.Context(), cmd.InOrStdin())
			if err != nil {
				return err
			}
			text := cmp.Or(append(texts, args[1:]...)...)
			return c.each(cmd, args[:1], func(ctx context.Context, id string) error {
				if fails {
					return c.printState(c.client.Reject(ctx, id, reason, text))
				}
				return c.printState(c.client.Answer(ctx, id, []byte(text)))
			})
		},
		ValidArgsFunction: complete(&c.balancer, taskIDsIn(client.Scheduled)),
	}
	c.addFlags(cmd.Flags())
	cmd.Flags().StringVar(&reason, "fail", "", "the task fails with this `REASON`, such as REJECTED; RESULT is then the message")
	cmd.Flags().Var(&payloadFlag{to: &body, inFile: true}, "file", "a file whose whole content is RESULT, - for standard input")
	withoutVariables(cmd.Flags(), "fail", "file")
	return cli.GuardDryRun(cmd)
}
