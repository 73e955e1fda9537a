package commands

import (
	"context"
	"errors"
	"fmt"
	"io"
	"strings"
	"unicode/utf8"

	"reparto/client"
	"reparto/internal/cli"
	"reparto/internal/wire/dial"
)

// checkStream returns an error if --stream can't work with the other flags, or with these payloads.
func (f *submitFlags) checkStream(payloads []string) error {
	switch {
	case len(f.payloadFlags.given)+len(payloads) != 1 || f.fromStdin(payloads):
		return errors.New("--stream prints the answer of a single task: give one PAYLOAD, or --file - for all of standard input")
	case f.task.ID != "":
		return errors.New("--stream takes no --id, since no second call could join the task: leave it out, or use 'run --follow'")
	case f.resultFile != "":
		return errors.New("--stream prints pieces, and -o writes a result: leave -o out, and redirect standard output")
	case f.log.Classic():
		return errors.New("--stream and --log classic both want standard output; give one of them")
	}
	return nil
}

// streamPayload returns the payload for --stream. A file is read into memory: such a call can't use the blob store.
func (f *submitFlags) streamPayload(ctx context.Context, payloads []string, stdin io.Reader) ([]byte, error) {
	if !f.streamsFile() {
		return []byte(payloads[0]), nil
	}
	name := f.payloadFlags.given[0].text
	file, end, err := openPayload(ctx, name, stdin)
	if err != nil {
		return nil, err
	}
	defer end()
	payload, err := io.ReadAll(io.LimitReader(file, dial.MaxMessage+1))
	switch {
	case ctx.Err() != nil:
		return nil, cli.Exit(cli.Interrupted, nil)
	case err != nil:
		return nil, cli.Exit(cli.Usage, fmt.Errorf("payload: %w", err))
	case len(payload) > dial.MaxMessage:
		return nil, cli.Usagef("%s is too large for --stream, which can't use the blob store: use 'run --follow'", name)
	}
	return payload, nil
}

// pieceObject is a piece as --output json prints it: the Piece of the API.
type pieceObject struct {
	Text *string `json:"text,omitempty"`
	Data []byte  `json:"data,omitempty"` // if the piece is not UTF-8
}

// runStream is like run, for a single task whose pieces are printed as they come.
func (r *submission) runStream(ctx context.Context, payload []byte, show *printer) error {
	defer func() { _ = r.client.Close() }() // its connection stays open
	task := r.task
	task.Payload = payload
	data := newOutputPrinter(&caller{out: show.stdout, stderr: show.stderr}, client.OutputOptions{})
	answer := r.client.Stream(ctx, task)
	err := printPieces(answer, data, show)
	data.close()
	if err == nil && ctx.Err() == nil {
		err = r.printAfterPieces(answer, data, show)
	}
	switch {
	case cli.IsClosedOutput(err):
		return nil
	case ctx.Err() != nil:
		return cli.Exit(cli.Interrupted, nil)
	}
	return err
}

// printPieces returns an error only if writing fails, which cancels the task.
func printPieces(answer *client.Stream, data *outputPrinter, show *printer) error {
	for piece, failure := range answer.Pieces() {
		if failure != nil {
			break // Result returns it
		}
		if show.json == nil {
			data.printData(piece)
		} else if err := show.json.Encode(map[string]pieceObject{"piece": pieceOf(piece)}); err != nil {
			return err
		}
		if err := errors.Join(show.flush(), show.stdout.failed()); err != nil {
			return err
		}
	}
	return nil
}

func pieceOf(piece []byte) pieceObject {
	if utf8.Valid(piece) {
		return pieceObject{Text: new(string(piece))}
	}
	return pieceObject{Data: piece}
}

// printAfterPieces prints the outcome, and returns the command's error. As text, standard output gets nothing that
// could be taken for a piece: no error, and no result after data.
func (r *submission) printAfterPieces(answer *client.Stream, data *outputPrinter, show *printer) error {
	var e entry
	e.out, e.err = answer.Result()
	if e.err == nil && data.hasData {
		result := strings.TrimSuffix(string(e.out.Result), "\n")
		if result != "" && !data.printed(e.out.Result) {
			data.c.notef("result: %s", withoutControls(result, "\t\n"))
		}
		return nil
	}
	show.raw = e.err != nil
	if err := r.printOne(show, &e); err != nil {
		return err
	}
	return show.finish()
}
