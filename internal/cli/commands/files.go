package commands

import (
	"context"
	"errors"
	"fmt"
	"io"
	"os"
	"strings"

	"github.com/spf13/pflag"

	"reparto/internal/cli"
)

// payloadFlags are payloads that --payload and --file give, each a task, in their order.
type payloadFlags struct {
	given []givenPayload
}

type givenPayload struct {
	text   string // the payload, or the name of its file
	inFile bool
}

func (w *payloadFlags) addFlags(f *pflag.FlagSet) {
	f.Var(&payloadFlag{to: w}, "payload", "a task's payload, instead of PAYLOAD; @FILE reads it from a file; may be repeated")
	f.Var(&payloadFlag{to: w, inFile: true}, "file", "a file whose whole content is a task's payload, - for standard input; may be repeated")
}

// payloadFlag is the value of --payload or --file.
type payloadFlag struct {
	to     *payloadFlags
	inFile bool
}

// String and the two below implement pflag.Value.
func (*payloadFlag) String() string { return "" }

func (f *payloadFlag) Set(s string) error {
	name, at := strings.CutPrefix(s, "@")
	w := givenPayload{text: s, inFile: f.inFile}
	if at && !f.inFile {
		w = givenPayload{text: name, inFile: true}
	}
	if w.inFile && w.text == "" {
		return errors.New("the name of the file is empty")
	}
	f.to.given = append(f.to.given, w)
	return nil
}

func (f *payloadFlag) Type() string {
	if f.inFile {
		return "FILE"
	}
	return "TEXT|@FILE"
}

// split separates the function from the payloads in the arguments. There are no payloads if
// flags give them.
func (w *payloadFlags) split(args []string) (function string, payloads []string, err error) {
	switch {
	case len(w.given) == 0:
		return split(args)
	case len(args) != 1 || args[0] == "":
		return "", nil, errors.New("--file and --payload take the place of PAYLOAD: give FUNCTION alone after the flags")
	}
	return args[0], nil, nil
}

// checkOutput returns an error if the file of -o is that of a payload: the result would
// replace the payload.
func (w *payloadFlags) checkOutput(name string) error {
	out, err := os.Stat(name)
	if name == "-" || err != nil || !out.Mode().IsRegular() {
		return nil
	}
	for _, g := range w.given {
		if in, err := os.Stat(g.text); g.inFile && err == nil && os.SameFile(in, out) {
			return cli.Usagef("-o %s would overwrite the payload: give another file", name)
		}
	}
	return nil
}

// read returns the payloads. It blocks until files that are pipes have ended, or ctx has.
func (w *payloadFlags) read(ctx context.Context, stdin io.Reader) ([]string, error) {
	var payloads []string
	for _, g := range w.given {
		if !g.inFile {
			payloads = append(payloads, g.text)
			continue
		}
		content, err := readPayload(ctx, g.text, stdin)
		if ctx.Err() != nil {
			return nil, cli.Exit(cli.Interrupted, nil)
		}
		if err != nil {
			return nil, cli.Exit(cli.Usage, fmt.Errorf("payload: %w", err))
		}
		payloads = append(payloads, string(content))
	}
	return payloads, nil
}

func readPayload(ctx context.Context, name string, stdin io.Reader) ([]byte, error) {
	from := stdin
	if name != "-" {
		f, err := os.Open(name)
		if err != nil {
			return nil, err
		}
		defer func() { _ = f.Close() }()                         // it was only read
		defer context.AfterFunc(ctx, func() { _ = f.Close() })() // ends a Read of a pipe
		from = f
	}
	content, err := io.ReadAll(io.LimitReader(from, maxLine+1))
	if err == nil && len(content) > maxLine {
		err = fmt.Errorf("%s has more than %d bytes; pass so large a payload as the only --file of submit, run or "+
			"enqueue, and raise the balancer's --max-payload or give it --blobs", name, maxLine)
	}
	return content, err
}
