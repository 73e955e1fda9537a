// Shop is a worker whose handlers have the faults that the console must show. Its argument is the
// address of a balancer.
package main

import (
	"context"
	"errors"
	"fmt"
	"log"
	"os"
	"strings"
	"time"

	"google.golang.org/grpc"

	"reparto/worker"
)

func main() {
	conn, err := grpc.NewClient(os.Args[1], worker.DialOptions(nil)...)
	if err != nil {
		log.Fatal(err)
	}
	handlers := worker.Handlers{"invoice.send": sendInvoice, "report.build": buildReport, "pdf.render": hang}
	log.Fatal(worker.Run(context.Background(), conn, handlers, worker.Options{ID: "shop-1", Slots: 6}))
}

// sendInvoice asks for a retry, and then panics unless the payload has an @.
func sendInvoice(ctx context.Context, t worker.Task) ([]byte, error) {
	worker.Log(ctx, "sending the invoice to "+string(t.Payload))
	if t.Attempt == 1 {
		return nil, worker.Retry(worker.WithStack(errors.New("the mail server is busy"), "smtp: 421 try again later"), time.Millisecond)
	}
	worker.ReportProgress(ctx, 40, "looking up the domain")
	return []byte(strings.Split(string(t.Payload), "@")[1]), nil // the line that fails
}

// buildReport sends a chapter for each line that the file of its payload has or gets, until one is "end".
func buildReport(ctx context.Context, t worker.Task) ([]byte, error) {
	for sent := 0; ctx.Err() == nil; time.Sleep(20 * time.Millisecond) {
		text, err := os.ReadFile(string(t.Payload))
		if err != nil {
			return nil, err
		}
		for lines := strings.Split(string(text), "\n"); sent < len(lines)-1; sent++ {
			if lines[sent] == "end" {
				return []byte("done"), nil
			}
			worker.Log(ctx, "reading "+lines[sent])
			worker.ReportProgress(ctx, min(99, float64(10*(sent+1))), fmt.Sprint("chapter ", sent+1))
			if err := worker.Emit(ctx, []byte("About "+lines[sent]+". ")); err != nil {
				return nil, err
			}
		}
	}
	return nil, ctx.Err()
}

// hang ignores its context.
func hang(context.Context, worker.Task) ([]byte, error) {
	time.Sleep(time.Hour)
	return nil, nil
}
