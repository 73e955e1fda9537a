package main

import (
	"bufio"
	"context"
	"errors"
	"fmt"
	"io"
	"net"
	"strings"
	"sync"
	"text/tabwriter"

	"reparto/client"
	"reparto/internal/server"
)

// sample is a task of the demo and its expected outcome.
type sample struct {
	by       string // "gRPC", "stub" or "text"
	function string
	payload  string
	want     string // the result; if fails is true, the error message
	fails    bool
}

var samples = []sample{
	{"gRPC", "sum", "1,2,3,4,5", "15", false},
	{"gRPC", "sum", "99999999999999999999,1", "100000000000000000000", false},
	{"gRPC", "sum", "1,two,3", "invalid literal for int() with base 10: 'two'", true},
	{"gRPC", "echo", "hola", "hola", false},
	{"gRPC", "sleep", "250ms", "250ms", false},
	{"stub", "SayHello", "Ana", "Hello Ana", false},
	{"text", "sum", "10,20,30", "60", false},
	{"text", "sum", "1_000,-1", "999", false},
	{"text", "sum", "", "ERROR: invalid literal for int() with base 10: ''", true},
}

// played is the outcome of a sample.
type played struct {
	sample
	got    string
	worker string
	err    error
}

// right reports whether the outcome is the expected one.
func (p *played) right() bool { return p.err == nil && p.got == p.want }

// play runs all samples concurrently and prints their outcomes. It returns an error if
// any outcome is wrong.
func play(ctx context.Context, s *server.Server, out io.Writer) error {
	c, err := client.Dial(s.Addr().String())
	if err != nil {
		return err
	}
	defer c.Close()
	results := make([]played, len(samples))
	var done sync.WaitGroup
	for i, p := range samples {
		done.Go(func() {
			r := &results[i]
			r.sample = p
			switch p.by {
			case "gRPC":
				r.byGRPC(ctx, c)
			case "stub":
				r.byStub(ctx, s.Addr().String())
			default:
				r.byText(ctx, s.Legacy().ClientAddr().String(), fmt.Sprintf("t%d", i+1))
			}
		})
	}
	done.Wait()
	return report(out, results)
}

// byGRPC enqueues the task, so that the console lists it. A sample that must fail is a call instead, since the console
// would report a failed job as a problem.
func (p *played) byGRPC(ctx context.Context, c *client.Client) {
	var o client.Outcome
	var err error
	if p.fails {
		o, err = c.Submit(ctx, client.Task{Function: p.function, Payload: []byte(p.payload)})
	} else {
		o, err = c.Run(ctx, client.DurableTask{Function: p.function, Payload: []byte(p.payload)})
	}
	p.got, p.worker = string(o.Result), o.WorkerID
	if failed, ok := errors.AsType[*client.TaskError](err); ok && p.fails {
		p.got, p.worker, err = failed.Message, failed.WorkerID, nil
	}
	p.err = err
}

// byText acts as an old client: it sends one line and reads one line.
func (p *played) byText(ctx context.Context, address, id string) {
	var d net.Dialer
	conn, err := d.DialContext(ctx, "tcp", address)
	if err != nil {
		p.err = err
		return
	}
	defer conn.Close()
	defer context.AfterFunc(ctx, func() { conn.Close() })()
	fmt.Fprintf(conn, "TASK|%s|%s\n", id, p.payload)
	line, err := bufio.NewReader(conn).ReadString('\n')
	if err != nil {
		p.err = err
		return
	}
	prefix := "RESULT|" + id + "|"
	if len(line) <= len(prefix) || line[:len(prefix)] != prefix {
		p.err = fmt.Errorf("%q came back, not %s…", line, prefix)
		return
	}
	p.got = line[len(prefix) : len(line)-1]
}

// report prints a table that fits into 80 columns.
func report(out io.Writer, results []played) error {
	fmt.Fprintln(out, "\nSample tasks, all at once:")
	table := tabwriter.NewWriter(out, 0, 0, 2, ' ', 0)
	fmt.Fprintln(table, "  by\tfunction\tpayload\tresult\tworker")
	wrong := 0
	for i := range results {
		p := &results[i]
		got := p.got
		switch {
		case p.err != nil:
			got = "WRONG: " + p.err.Error()
		case !p.right():
			got = fmt.Sprintf("WRONG: %s, not %s", p.got, p.want)
		case p.fails:
			got = "fails, as it should"
		}
		if !p.right() {
			wrong++
		}
		name, _, _ := strings.Cut(p.worker, "@") // the ID of a text worker ends with its address
		fmt.Fprintf(table, "  %s\t%s\t%s\t%s\t%s\n", p.by, p.function, p.payload, got, name)
	}
	if err := table.Flush(); err != nil {
		return err
	}
	if wrong > 0 {
		return fmt.Errorf("%d of %d results were wrong", wrong, len(results))
	}
	return nil
}
