// Command stories is the program of stories_test.go on the Go SDK. Its arguments are ADDRESS and PHASE.
package main

import (
	"context"
	"errors"
	"fmt"
	"log"
	"os"
	"time"

	"google.golang.org/grpc"

	"reparto/worker"
)

var (
	begins     = os.Args[2] == "begin"
	errBlocked = errors.New("the card is blocked")
)

type declinedError struct{ Code int }

func (*declinedError) Error() string { return "the card is declined" }

func main() {
	conn, err := grpc.NewClient(os.Args[1], worker.DialOptions(nil)...)
	if err != nil {
		log.Fatal(err)
	}
	handlers := worker.Handlers{
		"go.saga": saga, "go.payouts": payouts, "go.race": race, "go.chat": chat, "go.booking": booking, "go.undo": undo,
	}
	log.Fatal(worker.Run(context.Background(), conn, handlers, worker.Options{Slots: 16}))
}

// effect returns the function of a step, which has the given failure only in the phase "begin".
func effect(t worker.Task, name string, failure error) func(context.Context) (string, error) {
	return func(context.Context) (string, error) {
		fmt.Println("effect", t.ID, name)
		if begins {
			return name, failure
		}
		return name, nil
	}
}

func step(ctx context.Context, t worker.Task, name string) error {
	_, err := worker.Step(ctx, name, effect(t, name, nil))
	return err
}

// halt stops the run where its payload says, and then takes the step "last".
func halt(ctx context.Context, t worker.Task) error {
	fmt.Println("halts", t.ID)
	switch string(t.Payload) {
	case "crash":
		if begins {
			<-ctx.Done()
		}
	case "bug":
		if begins {
			return errors.New("a bug")
		}
	default:
		if _, err := worker.Receive(ctx, "halt", "continue"); err != nil {
			return err
		}
	}
	return step(ctx, t, "last")
}

func saga(ctx context.Context, t worker.Task) ([]byte, error) {
	if err := step(ctx, t, "reserve"); err != nil {
		return nil, err
	}
	tries := worker.StepOptions{Attempts: 2, Backoff: time.Millisecond}
	_, err := worker.StepWith(ctx, "charge", tries, effect(t, "charge", &declinedError{Code: 402}))
	refusal, declined := errors.AsType[*declinedError](err)
	if !declined {
		return []byte("paid"), err
	}
	if err := step(ctx, t, "release"); err != nil {
		return nil, err
	}
	return fmt.Appendf(nil, "%d %v", refusal.Code, err), halt(ctx, t)
}

func payouts(ctx context.Context, t worker.Task) ([]byte, error) {
	ways := []byte("by")
	for _, person := range []string{"ann", "bob"} {
		way, err := worker.Step(ctx, "card/"+person, effect(t, "card/"+person, fmt.Errorf("pay: %w", errBlocked)))
		if errors.Is(err, errBlocked) {
			way, err = worker.Step(ctx, "bank/"+person, effect(t, "bank/"+person, nil))
		}
		if err != nil {
			return nil, err
		}
		ways = append(ways, " "+way...)
	}
	return ways, halt(ctx, t)
}

func race(ctx context.Context, t worker.Task) ([]byte, error) {
	type offer struct {
		name string
		err  error
	}
	offers, decided := make(chan offer, 2), make(chan struct{})
	for _, name := range []string{"fast", "slow"} { // Go tends to run the newest goroutine first
		go func() {
			value, err := worker.Step(ctx, name, func(ctx context.Context) (string, error) {
				if name == "slow" {
					<-decided
				}
				return effect(t, name, nil)(ctx)
			})
			offers <- offer{value, err}
		}()
	}
	winner := <-offers
	err := step(ctx, t, "accept/"+winner.name)
	close(decided)
	loser := <-offers
	if err := errors.Join(winner.err, err, loser.err); err != nil {
		return nil, err
	}
	return []byte(winner.name + " before " + loser.name), halt(ctx, t)
}

func chat(ctx context.Context, t worker.Task) ([]byte, error) {
	first, err := worker.Receive(ctx, "first", "message")
	if err != nil {
		return nil, err
	}
	_, err = worker.Receive(worker.WithWaitTimeout(ctx, time.Millisecond), "early", "rating")
	if !errors.Is(err, worker.ErrWaitTimeout) {
		return []byte("rated in time"), err
	}
	if err := step(ctx, t, "remind"); err != nil {
		return nil, err
	}
	if err := halt(ctx, t); err != nil {
		return nil, err
	}
	second, err := worker.Receive(ctx, "second", "message")
	if err != nil {
		return nil, err
	}
	unread, err := worker.CloseInbox(ctx, "close")
	result := fmt.Appendf(nil, "%s %s", first, second)
	for _, signal := range unread {
		result = fmt.Appendf(result, " %s", signal.Value)
	}
	return result, err
}

func booking(ctx context.Context, t worker.Task) ([]byte, error) {
	for _, part := range []string{"flight", "hotel"} {
		cleanUp := worker.ChildTask{Function: "go.undo", Payload: []byte(t.ID + " undo/" + part)}
		if err := worker.OnAbort(ctx, "undo/"+part, cleanUp); err != nil {
			return nil, err
		}
		if err := step(ctx, t, part); err != nil {
			return nil, err
		}
	}
	if err := halt(ctx, t); err != nil {
		return nil, err
	}
	if string(t.Payload) == "refusal" {
		return nil, worker.Fatal(worker.Fail("NO_VISA", errors.New("the visa is refused")))
	}
	return []byte("booked"), nil
}

func undo(_ context.Context, t worker.Task) ([]byte, error) {
	fmt.Println("effect", string(t.Payload))
	return nil, nil
}
