package commands

import (
	"context"
	"errors"
	"fmt"
	"io"
	"os"

	"github.com/schollz/progressbar/v3"
	"google.golang.org/grpc/codes"

	"reparto/client"
	"reparto/gen/reason"
	"reparto/internal/cli"
	"reparto/internal/cli/display"
)

// streamsFile reports whether the payload is a single file. It may have any size, so it is not
// read into memory.
func (f *submitFlags) streamsFile() bool { return f.payloadFlags.singleFile() && !f.log.Classic() }

// singleFile reports whether there is one payload, in a file.
func (w *payloadFlags) singleFile() bool { return len(w.given) == 1 && w.given[0].inFile }

// openPayload opens the file of a payload; - is standard input. Reading from it ends with ctx.
func openPayload(ctx context.Context, name string, stdin io.Reader) (from io.Reader, end func(), err error) {
	if name == "-" {
		return stdin, func() {}, nil
	}
	file, err := os.Open(name)
	if err != nil {
		return nil, nil, cli.Exit(cli.Usage, fmt.Errorf("payload: %w", err))
	}
	stop := context.AfterFunc(ctx, func() { _ = file.Close() }) // ends a Read of a pipe
	return file, func() {
		stop()
		_ = file.Close() // it was only read
	}, nil
}

// runLarge is like run, for a single task whose payload and result may have any size.
func (r *submission) runLarge(ctx context.Context, payload io.Reader, show *printer, bar *byteBar) error {
	defer func() { _ = r.client.Close() }() // its connection stays open
	defer bar.close()
	t := r.task
	t.ID = r.id
	out, err := r.client.SubmitLarge(ctx, t, payload)
	e := entry{id: t.ID, err: err}
	if err == nil {
		defer func() { _ = out.Close() }() // it was only read
		e.out = out.Outcome
		if show.json != nil {
			e.out.Result, e.err = readForJSON(out)
		} else {
			e.err = bar.copy(show.out, out, !show.raw)
		}
	}
	if ctx.Err() != nil {
		return cli.Exit(cli.Interrupted, nil)
	}
	bar.close()
	if e.err == nil && show.json == nil {
		show.count++
	} else if lost := show.stdout.failed(); lost != nil {
		return lost
	} else if err := r.printOne(show, &e); err != nil {
		return err
	}
	return show.finish()
}

// maxJSONResult is the largest result that --output json prints, in bytes.
const maxJSONResult = 64 << 20

func readForJSON(out *client.Output) ([]byte, error) {
	if out.Size > maxJSONResult {
		return nil, &client.Error{
			Code: codes.FailedPrecondition, Reason: string(reason.ResultIsBlob), TaskID: out.TaskID,
			Message: fmt.Sprintf("the result has %d bytes, too many for --output json; use -o FILE", out.Size),
		}
	}
	return io.ReadAll(out)
}

// byteBar shows the progress of an upload or a download on a terminal. A nil byteBar shows
// nothing.
type byteBar struct {
	stderr io.Writer
	// download says whether to show downloads: not if the result goes to the terminal, or to a
	// program that may print there.
	download bool
	b        *progressbar.ProgressBar
}

func newByteBar(stdout, stderr io.Writer) *byteBar {
	if !display.IsTerminal(stderr) {
		return nil
	}
	return &byteBar{stderr: stderr, download: !display.IsTerminal(stdout) && !display.IsPipe(stdout)}
}

func (b *byteBar) begin(what string, total int64) {
	b.b = progressbar.NewOptions64(total,
		progressbar.OptionSetWriter(b.stderr), progressbar.OptionSetDescription(what), progressbar.OptionShowBytes(true),
		progressbar.OptionThrottle(display.Redraw), progressbar.OptionClearOnFinish(), progressbar.OptionSetSpinnerChangeInterval(0),
	)
}

// sent shows an upload. Errors of drawing are ignored, as below.
func (b *byteBar) sent(bytes, total int64) {
	if b == nil {
		return
	}
	if b.b == nil {
		b.begin("upload", total)
	}
	_ = b.b.Set64(bytes)
}

// copy writes a result, and shows the download. With line, the result ends with a line feed.
func (b *byteBar) copy(to io.Writer, from *client.Output, line bool) error {
	b.close()
	if b != nil && b.download {
		b.begin("download", from.Size)
		to = io.MultiWriter(to, b.b)
	}
	end := &lastByte{to: to}
	_, err := io.Copy(end, from)
	if err == nil && line && end.last != '\n' {
		_, err = to.Write([]byte("\n"))
	}
	return err
}

// close removes the bar.
func (b *byteBar) close() {
	if b != nil && b.b != nil {
		_ = b.b.Clear()
		_ = b.b.Exit()
		b.b = nil
	}
}

// lastByte remembers the last byte that was written.
type lastByte struct {
	to   io.Writer
	last byte
}

func (l *lastByte) Write(p []byte) (int, error) {
	if len(p) > 0 {
		l.last = p[len(p)-1]
	}
	return l.to.Write(p)
}

// enqueueFile enqueues a single task with a file as its payload.
func (f *enqueueFlags) enqueueFile(ctx context.Context, stdin io.Reader, bar *byteBar) ([]client.Enqueued, error) {
	defer bar.close()
	payload, end, err := openPayload(ctx, f.payloadFlags.given[0].text, stdin)
	if err != nil {
		return nil, err
	}
	defer end()
	r, _ := f.client.EnqueueLarge(ctx, f.task, payload) // the error is in r
	return []client.Enqueued{r}, nil
}

// save waits for a task and writes its result to a file, as it is. It reports whether the task
// succeeded. Unless it did, the file stays as it was.
func (c *caller) save(ctx context.Context, id, name string) (bool, error) {
	write := func(to io.Writer) error {
		out, err := c.client.WaitLarge(ctx, id)
		if err != nil {
			return err
		}
		bar := newByteBar(to, c.stderrFile)
		defer bar.close()
		return errors.Join(bar.copy(to, out, false), out.Close())
	}
	var err error
	if name == "-" {
		err = write(c.out)
	} else {
		err = writeOutput(name, write)
	}
	switch {
	case err != nil && ctx.Err() != nil:
		c.unfinished = append(c.unfinished, id)
		return false, ctx.Err()
	case isOutcome(err):
		c.notef("%s: %s", display.Clean(id), explain(err))
		return false, nil
	}
	return err == nil, err
}
