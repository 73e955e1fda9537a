package client_test

import (
	"bytes"
	"context"
	"fmt"
	"log"
	"strings"
	"testing"

	"reparto/client"
	"reparto/repartotest"
	"reparto/worker"
)

type page struct{ Text string }

// bookHandlers turn an upload into a book, with one task for each page.
var bookHandlers = worker.Handlers{
	// split returns at once, with the ID of the task that will have the book.
	"split": func(ctx context.Context, t worker.Task) ([]byte, error) {
		pages := bytes.Fields(t.Payload)
		id, err := client.FromContext(ctx).MapJoin(ctx,
			client.DurableTask{Function: "ocr"}, pages,
			client.DurableTask{Function: "merge", ID: t.ChildID("book")})
		if err != nil {
			return nil, worker.Retry(err, 0) // the next attempt completes the graph
		}
		return []byte(id), nil
	},
	"ocr": worker.JSON(func(_ context.Context, _ worker.Task, number int) (page, error) {
		return page{fmt.Sprint("page ", number)}, nil
	}),
	"merge": func(_ context.Context, t worker.Task) ([]byte, error) {
		pages, err := worker.InputsJSON[page](t)
		var texts []string
		for _, p := range pages {
			texts = append(texts, p.Text)
		}
		return []byte(strings.Join(texts, " / ")), err
	},
}

// makeBook follows an upload to its last result.
func makeBook(ctx context.Context, c *client.Client, upload string) (string, error) {
	split, err := c.Run(ctx, client.DurableTask{Function: "split", Payload: []byte(upload)})
	if err != nil {
		return "", err
	}
	book, err := c.Wait(ctx, string(split.Result))
	return string(book.Result), err
}

func ExampleClient_MapJoin() {
	c, err := client.Dial("localhost:9090") // a worker there runs bookHandlers
	if err != nil {
		log.Fatal(err)
	}
	book, err := makeBook(context.Background(), c, "1 2 3")
	fmt.Println(book, err, c.Close())
}

func TestExample_OneSlot_MakesTheBook(t *testing.T) {
	b := repartotest.Start(t)
	b.Work(bookHandlers, worker.Options{Slots: 1})
	if book, err := makeBook(t.Context(), b.Client(), "1 2 3"); err != nil || book != "page 1 / page 2 / page 3" {
		t.Errorf("%q, %v", book, err)
	}
}
