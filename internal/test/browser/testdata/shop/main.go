// Shop is a worker whose handlers have the faults that the console must show. Its argument is the
// address of a balancer.
package main

import (
	"context"
	"errors"
	"fmt"
	"log"
	"os"
	"strconv"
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
	handlers := worker.Handlers{
		"invoice.send": sendInvoice, "report.build": buildReport, "pdf.render": hang,
		"order.fulfil": fulfil, "stock.reserve": takes(500 * time.Millisecond), "card.charge": charge, "parcel.ship": takes(400 * time.Millisecond),
		"book.scan": scan, "page.read": readPage,
	}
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

// takes returns a handler that needs some time, so that it has a bar in a timeline.
func takes(d time.Duration) worker.Handler {
	return func(context.Context, worker.Task) ([]byte, error) {
		time.Sleep(d)
		return []byte("ok"), nil
	}
}

func charge(_ context.Context, t worker.Task) ([]byte, error) {
	if time.Sleep(250 * time.Millisecond); t.Attempt == 1 {
		return nil, worker.Retry(errors.New("the bank does not answer"), 200*time.Millisecond)
	}
	return []byte("paid"), nil
}

// fulfil is a run of five tasks, with a step, a retry, a sleep and an approval.
func fulfil(ctx context.Context, t worker.Task) ([]byte, error) {
	price, err := worker.Step(ctx, "price", func(context.Context) (float64, error) {
		time.Sleep(200 * time.Millisecond)
		return 1249.5, nil
	})
	if err != nil {
		return nil, err
	}
	both, err := worker.StartAll(ctx, "prepare", []worker.ChildTask{{Function: "stock.reserve", Payload: t.Payload}, {Function: "card.charge", Payload: fmt.Append(nil, price)}})
	if err != nil {
		return nil, err
	}
	if _, err := worker.WaitAll(ctx, both...); err != nil {
		return nil, err
	}
	if err := worker.Sleep(ctx, "cool-off", 300*time.Millisecond); err != nil {
		return nil, err
	}
	question := fmt.Appendf(nil, "Ship goods for %.2f EUR to a new customer?", price)
	if _, err := worker.Call(ctx, "review", worker.ChildTask{Function: "order.approve", Payload: question, Manual: true}); err != nil {
		return nil, err
	}
	return worker.Call(ctx, "ship", worker.ChildTask{Function: "parcel.ship", Payload: t.Payload})
}

// scan starts as many children as its payload says.
func scan(ctx context.Context, t worker.Task) ([]byte, error) {
	n, err := strconv.Atoi(string(t.Payload))
	if err != nil {
		return nil, err
	}
	pages := make([]worker.ChildTask, n)
	for i := range pages {
		pages[i] = worker.ChildTask{Function: "page.read", Payload: fmt.Appendf(nil, "scans/%d.tiff", i)}
	}
	children, err := worker.StartAll(ctx, "page", pages)
	if err == nil {
		_, err = worker.WaitAll(ctx, children...)
	}
	return nil, err
}

func readPage(_ context.Context, t worker.Task) ([]byte, error) {
	if strings.HasSuffix(string(t.Payload), "217.tiff") {
		return nil, fmt.Errorf("%s is damaged", t.Payload)
	}
	return nil, nil
}
