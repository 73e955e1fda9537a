// Package cli holds the code that all commands share: exit codes, flags from the
// environment or a file, logs, signals, the version, and connections to a balancer.
//
// A command consists of a cobra.Command and a run function, which main and the tests
// call:
//
//	func main() { os.Exit(cli.Main(run)) }
//
//	func run(ctx context.Context, args []string, stdin io.Reader, stdout, stderr io.Writer) int {
//		return cli.Run(ctx, newCommand(), args, stdin, stdout, stderr)
//	}
package cli

import (
	"context"
	"errors"
	"fmt"
	"io"
	"net"
	"os"
	"regexp"
	"strings"
	"syscall"

	"github.com/spf13/cobra"
	"github.com/spf13/pflag"
	"google.golang.org/grpc/codes"
	"google.golang.org/grpc/status"

	"reparto/internal/host/errno"
	"reparto/internal/host/smallfile"
)

// Exit codes. Scripts rely on them.
const (
	// OK means success; for a server, that it was asked to stop.
	OK = 0
	// Failed means that a task failed, or any error without a code of its own.
	Failed = 1
	// Usage means that the command line or the environment is wrong.
	Usage = 2
	// NoConnection means that a connection was refused or lost, or that the port to
	// listen on is in use.
	NoConnection = 3
	// Fenced means that another balancer has adopted the tasks of this one. Its supervisor
	// should start it again.
	Fenced = 4
	// Interrupted means that a signal ended the command before it was done. As in
	// shells, the code is 128 plus SIGINT's number.
	Interrupted = 130
)

// exitError carries an exit code. With a nil err the command prints no message.
type exitError struct {
	code int
	err  error
}

func (e *exitError) Error() string {
	if e.err == nil {
		return fmt.Sprintf("exit code %d", e.code)
	}
	return e.err.Error()
}

func (e *exitError) Unwrap() error { return e.err }

// Exit returns an error that ends a command with code. The command prints the message
// of err, or nothing if err is nil.
func Exit(code int, err error) error { return &exitError{code, err} }

// Usagef returns an error that ends a command with the code Usage. The printed message
// points to --help.
func Usagef(format string, args ...any) error {
	return Exit(Usage, fmt.Errorf(format, args...))
}

// Run runs the command or subcommand that line names, and returns the exit code. A flag
// that line does not set is taken from the environment (see envName), or else from the
// file of --config if the command has that flag. In such a command, a flag that overrides
// a different value causes a warning on stderr. An error is printed as one line on
// stderr.
//
// An error from a command's RunE determines the code: the code given to Exit, else
// NoConnection for a network error, else Failed. All other errors, about flags,
// arguments or names of subcommands, give Usage.
func Run(ctx context.Context, root *cobra.Command, line []string, stdin io.Reader, stdout, stderr io.Writer) int {
	useInstalledName(root, os.Args[0])
	root.SetArgs(append([]string{}, line...)) // for nil, cobra would take those of the process
	root.SetIn(stdin)
	root.SetOut(stdout)
	root.SetErr(stderr)
	root.SilenceErrors, root.SilenceUsage = true, true
	root.Version = Version()
	root.AddCommand(manCommand(root)) // a subcommand, so cobra adds completion as well
	root.CompletionOptions.HiddenDefaultCmd = true
	root.CompletionOptions.SetDefaultShellCompDirective(cobra.ShellCompDirectiveNoFileComp)
	root.InitDefaultVersionFlag()
	root.SetVersionTemplate("{{.Name}} {{.Version}}\n")

	releaseHangups := catchHangups(root, line)
	defer releaseHangups()

	groupFlags(root)

	started := false
	everyCommand(root, func(c *cobra.Command) {
		acceptTypedForms(c)
		completeFlags(c)
		addHelpAll(c)
		describeEnv(c)
		enforceOneValue(c)
		run := c.RunE
		if run == nil {
			return
		}
		c.RunE = func(c *cobra.Command, args []string) error {
			config := configOf(c.Flags())
			if config != nil && config.print {
				releaseHangups()
			}
			overrides, err := resolve(ctx, c.Flags(), func(name string) ([]byte, error) { return smallfile.Read(ctx, name) })
			if err != nil {
				return err
			}
			if config != nil {
				config.args = line
				if config.print {
					return config.write(c.Context(), c.OutOrStdout(), c.Flags())
				}
			}
			warnOfOverrides(c, overrides)
			started = true
			return run(c, args)
		}
	})

	cmd, err := root.ExecuteContextC(ctx)
	if err == nil || !started && IsClosedOutput(err) { // of --help, --version or completion
		return OK
	}
	code := Usage
	if started || errors.Is(err, smallfile.ErrStopped) {
		code = codeOf(err)
	}
	complain(stderr, cmd, code, err)
	return code
}

func everyCommand(c *cobra.Command, do func(*cobra.Command)) {
	do(c)
	for _, sub := range c.Commands() {
		everyCommand(sub, do)
	}
}

// grpcPrefix is what gRPC puts before the message of an error.
var grpcPrefix = regexp.MustCompile(`rpc error: code = \w+ desc = `)

func complain(stderr io.Writer, cmd *cobra.Command, code int, err error) {
	if e, ok := errors.AsType[*exitError](err); ok && e.err == nil {
		return
	}
	text := grpcPrefix.ReplaceAllString(oneLine(err.Error()), "")
	line := cmd.CommandPath() + ": " + installedAdvice(text, os.Args[0])
	if cmd.Flags().Lookup("token-file") != nil {
		line += TokenHint(err)
	}
	if code == Usage {
		line += fmt.Sprintf(" (see '%s --help')", cmd.CommandPath())
	}
	// If stderr can't be written, there is no other place to report it.
	_, _ = fmt.Fprintln(stderr, shorten(line))
}

func oneLine(s string) string {
	lines := strings.FieldsFunc(s, func(r rune) bool { return r == '\n' || r == '\r' })
	for i := range lines {
		lines[i] = strings.TrimSpace(lines[i])
	}
	return strings.Join(lines, " ")
}

// codeOf returns the exit code for err.
func codeOf(err error) int {
	if errors.Is(err, smallfile.ErrStopped) {
		return Interrupted
	}
	if e, ok := errors.AsType[*exitError](err); ok {
		return e.code
	}
	_, network := errors.AsType[*net.OpError](err)
	if network || status.Code(err) == codes.Unavailable {
		return NoConnection
	}
	return Failed
}

// IsClosedOutput reports whether err means that the reader of the output has gone, such
// as head at the end of a pipe. The command should then end without an error message.
func IsClosedOutput(err error) bool {
	return errno.Is(err, syscall.EPIPE) || errors.Is(err, io.ErrClosedPipe) || errors.Is(err, os.ErrClosed)
}

// CheckNoneNegative returns an error if a number or duration is below 0. It is for
// commands in which no flag has a use for negative values.
func CheckNoneNegative(flags *pflag.FlagSet) (err error) {
	flags.VisitAll(func(f *pflag.Flag) {
		switch f.Value.Type() {
		case "int", "int64", "float64", "duration":
			if v := f.Value.String(); err == nil && strings.HasPrefix(v, "-") {
				err = fmt.Errorf("--%s is %s; give 0 or more", f.Name, v)
			}
		}
	})
	return err
}
