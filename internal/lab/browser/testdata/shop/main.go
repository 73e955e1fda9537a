// Shop is a worker whose handlers have the faults that the console must show. Its argument is the
// address of a balancer.
package main

import (
	"context"
	"errors"
	"fmt"
	"log"
	"os"
	"slices"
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
		"support.chat": chat, "chat.reply": takes(150 * time.Millisecond), "seat.book": book, "seat.release": takes(0), "ask": ask,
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

// chat answers each message with a child, after five others have looked things up. "bye" ends it.
func chat(ctx context.Context, _ worker.Task) ([]byte, error) {
	if err := worker.OnAbort(ctx, "close", worker.ChildTask{Function: "seat.release"}); err != nil {
		return nil, err
	}
	for turn := 1; ; turn++ {
		text, err := worker.Receive(ctx, fmt.Sprint("message/", turn), "message")
		if err != nil || string(text) == "bye" {
			return nil, err
		}
		pages := slices.Repeat([]worker.ChildTask{{Function: "page.read"}}, 5)
		children, err := worker.StartAll(ctx, fmt.Sprint("look/", turn), pages)
		if err != nil {
			return nil, err
		}
		if _, err := worker.WaitAll(ctx, children...); err != nil {
			return nil, err
		}
		if _, err := worker.Call(ctx, fmt.Sprint("reply/", turn), worker.ChildTask{Function: "chat.reply"}); err != nil {
			return nil, err
		}
	}
}

// book reserves a seat, and can't pay for it until the file of its payload exists.
func book(ctx context.Context, t worker.Task) ([]byte, error) {
	if _, err := worker.Step(ctx, "quote", func(context.Context) (int, error) { return 80, nil }); err != nil {
		return nil, err
	}
	if err := worker.OnAbort(ctx, "release", worker.ChildTask{Function: "seat.release"}); err != nil {
		return nil, err
	}
	seat := func(context.Context) (string, error) { return fmt.Sprint("seat of attempt ", t.Attempt), nil }
	if _, err := worker.Step(ctx, "reserve", seat); err != nil {
		return nil, err
	}
	tries := worker.StepOptions{Attempts: 2, Backoff: 1100 * time.Millisecond}
	return worker.StepWith(ctx, "pay", tries, func(context.Context) ([]byte, error) { return os.ReadFile(string(t.Payload)) })
}

// ask waits a second for an answer. Without one it goes on, unless its payload is "strict".
func ask(ctx context.Context, t worker.Task) ([]byte, error) {
	question := worker.ChildTask{Function: "question." + string(t.Payload), Manual: true, TTL: time.Second}
	_, err := worker.Call(ctx, "question", question)
	if _, ended := errors.AsType[*worker.ChildError](err); ended && string(t.Payload) != "strict" {
		return []byte("nobody has answered"), nil
	}
	return nil, err
}
