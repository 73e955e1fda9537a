// Command decisions is a program of stories_test.go on the Go SDK. Its arguments are ADDRESS and PHASE.
package main

import (
	"context"
	"errors"
	"fmt"
	"log"
	"os"
	"strings"
	"time"

	"reparto/client"
	"reparto/worker"
	"reparto/worker/typed"
)

var (
	begins     = os.Args[2] == "begin"
	errBlocked = errors.New("the card is blocked")
	reindex    = typed.DefineJob[string]("go.reindex").Unique()
)

func main() {
	handlers := worker.Handlers{"go.fallback": fallback, "go.rounds": rounds, "go.unique": unique}
	log.Fatal(worker.Serve(context.Background(), os.Args[1], handlers, worker.Options{Slots: 16}))
}

func step(ctx context.Context, t worker.Task, name string) error {
	return worker.Do(ctx, name, func(context.Context) error {
		fmt.Println("effect", t.ID, name)
		return nil
	})
}

// fallback ends with the error of its decision, which would repeat any other step.
func fallback(ctx context.Context, t worker.Task) ([]byte, error) {
	_, blocked := worker.StepWith(ctx, "card", worker.StepOptions{Decision: true}, func(context.Context) (bool, error) {
		fmt.Println("effect", t.ID, "card")
		if begins {
			return false, errBlocked
		}
		return true, nil
	})
	if !errors.Is(blocked, errBlocked) {
		return []byte("by card"), blocked
	}
	if err := step(ctx, t, "bank"); err != nil {
		return nil, err
	}
	fmt.Println("halts", t.ID)
	if begins {
		return nil, blocked
	}
	return []byte("by bank"), step(ctx, t, "last")
}

// rounds adds a message to its payload in each of three lives, and halts in the second.
func rounds(ctx context.Context, t worker.Task) ([]byte, error) {
	message, err := worker.ReceiveAny(ctx, "next", "message", "other")
	if err != nil {
		return nil, err
	}
	if err := step(ctx, t, "reply"); err != nil {
		return nil, err
	}
	heard := fmt.Appendf(nil, "%s %s", t.Payload, message.Value)
	switch strings.Count(string(heard), " ") {
	case 2:
		if _, err := worker.Receive(ctx, "halt", "continue"); err != nil {
			return nil, err
		}
	case 3:
		return heard, nil
	}
	return nil, worker.BeginAgain(ctx, heard)
}

// unique enqueues a unique job before its halt, and a duplicate and another job after it.
func unique(ctx context.Context, _ worker.Task) ([]byte, error) {
	enqueue := func(name, argument string) (string, error) {
		return worker.Step(ctx, name, func(ctx context.Context) (string, error) {
			return reindex.Enqueue(ctx, client.FromContext(ctx), argument, typed.Options{Delay: 50 * 365 * 24 * time.Hour})
		})
	}
	first, err := enqueue("first", "books")
	if err != nil {
		return nil, err
	}
	if _, err := worker.Receive(ctx, "halt", "continue"); err != nil {
		return nil, err
	}
	duplicate, err := enqueue("duplicate", "books")
	if err != nil {
		return nil, err
	}
	other, err := enqueue("other", "films")
	return fmt.Appendf(nil, "joined: %t %t", duplicate == first, other == first), err
}
