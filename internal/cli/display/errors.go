package display

import (
	"errors"
	"strings"

	"google.golang.org/grpc/codes"
	"google.golang.org/grpc/status"

	"reparto/internal/cli"
)

// Plain returns an error with only the balancer's message.
func Plain(err error) error {
	s, ok := status.FromError(err)
	if !ok {
		return err
	}
	return cli.Exit(ExitCode(err), errors.New(Clean(s.Message())+cli.TokenHint(err)))
}

// ExitCode returns the exit code for an error of a call.
func ExitCode(err error) int {
	switch status.Code(err) {
	case codes.Unavailable:
		return cli.NoConnection
	case codes.InvalidArgument:
		return cli.Usage
	}
	return cli.Failed
}

// DialError returns the cause of a failed connection, without the texts that gRPC adds.
func DialError(err error) error {
	text := status.Convert(err).Message()
	if strings.Contains(text, "produced zero addresses") { // gRPC hides why the name was not found
		return errors.New("the name of the host can't be resolved")
	}
	for _, layer := range []string{"Error while dialing: ", "error reading server preface: "} {
		if _, inner, ok := strings.Cut(text, layer); ok {
			return errors.New(strings.TrimSuffix(inner, `"`))
		}
	}
	return errors.New(text)
}
