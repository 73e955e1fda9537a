// Command worker is the program of halfdone_test.go on the Go SDK. Its arguments are ADDRESS and PHASE.
package main

import (
	"context"
	"errors"
	"fmt"
	"log"
	"os"
	"reflect"
	"strconv"
	"time"

	"google.golang.org/grpc"

	"reparto/worker"
)

type order struct {
	Item   string
	Count  int64
	Price  float64
	Photo  []byte
	Placed time.Time
	Tags   map[string][]int
	Gift   *bool
}

var placed = order{
	Item: "größe <&> 😀", Count: 1<<62 + 1, Price: 0.1, Photo: []byte{0, 255},
	Placed: time.Date(2026, 1, 31, 18, 0, 0, 7, time.UTC), Tags: map[string][]int{"sizes": {1, 2}},
}

type shop struct{ begins bool }

func main() {
	conn, err := grpc.NewClient(os.Args[1], worker.DialOptions(nil)...)
	if err != nil {
		log.Fatal(err)
	}
	s := shop{begins: os.Args[2] == "begin"}
	handlers := worker.Handlers{"go.order": s.place, "go.double": double, "go.refuse": refuse}
	if !s.begins {
		handlers["go.late"] = double
	}
	log.Fatal(worker.Run(context.Background(), conn, handlers, worker.Options{Slots: 8}))
}

func double(_ context.Context, t worker.Task) ([]byte, error) {
	fmt.Println("effect", t.Function)
	n, err := strconv.Atoi(string(t.Payload))
	return []byte(strconv.Itoa(2 * n)), err
}

func refuse(_ context.Context, t worker.Task) ([]byte, error) {
	fmt.Println("effect", t.Function)
	return nil, worker.Fatal(worker.Fail("NO_STOCK", errors.New("sold out")))
}

func step[T any](ctx context.Context, t worker.Task, name string, value T) (T, error) {
	return worker.Step(ctx, name, func(context.Context) (T, error) {
		fmt.Println("effect", t.ID, name)
		return value, nil
	})
}

func (s shop) place(ctx context.Context, t worker.Task) ([]byte, error) {
	if err := saveValues(ctx, t); err != nil {
		return nil, err
	}
	_, err := worker.Call(ctx, "refused", worker.ChildTask{Function: "go.refuse"})
	refusal, refused := errors.AsType[*worker.ChildError](err)
	if !refused {
		return nil, err
	}
	ask, err := worker.Start(ctx, "ask", worker.ChildTask{Function: "approve", Manual: true})
	if err != nil {
		return nil, err
	}
	parts, err := worker.StartAll(ctx, "part", []worker.ChildTask{
		{Function: "go.double", Payload: []byte("1")}, {Function: "go.double", Payload: []byte("2")},
	})
	if err != nil {
		return nil, err
	}
	if _, err := worker.WaitAll(ctx, parts...); err != nil {
		return nil, err
	}
	first, err := worker.WaitAny(ctx, "first", ask, parts[0])
	if err != nil {
		return nil, err
	}
	late, err := worker.Start(ctx, "late", worker.ChildTask{Function: "go.late", Payload: []byte("3")})
	if err != nil {
		return nil, err
	}
	if err := s.halt(ctx, t, ask); err != nil {
		return nil, err
	}
	results, err := worker.WaitAll(ctx, parts[0], parts[1], late, ask)
	if err != nil {
		return nil, err
	}
	_, err = step(ctx, t, "last", true)
	return fmt.Appendf(nil, "%s %s %s", refusal.Reason, first.Name, results), err
}

func saveValues(ctx context.Context, t worker.Task) error {
	saved, err := step(ctx, t, "order", placed)
	if err != nil {
		return err
	}
	nothing, err := step[*int](ctx, t, "nothing", nil)
	if err != nil {
		return err
	}
	if !reflect.DeepEqual(saved, placed) || nothing != nil {
		return worker.Fatal(fmt.Errorf("the saved values are %v and %v", saved, nothing))
	}
	cursor, err := worker.Saved[int](ctx, "cursor")
	for ; err == nil && cursor < 2; cursor++ {
		fmt.Println("effect", t.ID, "cursor")
		err = worker.Checkpoint(ctx, "cursor", cursor+1)
	}
	return err
}

func (s shop) halt(ctx context.Context, t worker.Task, ask worker.Child) (err error) {
	fmt.Println("halts", t.ID)
	switch string(t.Payload) {
	case "sleep":
		rest := 50 * 365 * 24 * time.Hour
		if s.begins {
			rest = time.Minute
		}
		err = worker.Sleep(ctx, "rest", rest)
	case "question":
		_, err = ask.Result(ctx)
	case "crash":
		if s.begins {
			<-ctx.Done()
		}
		_, err = step(ctx, t, "interrupted", true)
	}
	return err
}
