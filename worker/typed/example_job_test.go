package typed_test

import (
	"context"
	"errors"
	"fmt"
	"log"
	"time"

	"reparto/client"
	"reparto/internal/test/testkit"
	"reparto/repartotest"
	"reparto/worker"
	"reparto/worker/typed"
)

type User struct{ Name string }

var Welcome = typed.DefineJob[User]("mail.welcome")

func welcome(_ context.Context, _ worker.Task, u User) error {
	fmt.Println("Welcome,", u.Name)
	return nil
}

// start runs a balancer for an example. A test would call repartotest.Start(t).
func start() (b *repartotest.Balancer, stop func()) {
	t := new(testkit.Example)
	return repartotest.Start(t), t.End
}

func ExampleDefineJob() {
	b, stop := start()
	defer stop()
	ctx, c := context.Background(), b.Client()

	send := typed.DefineJob[User]("mail.send", typed.Options{MaxAttempts: 10})
	b.Work(send.Handlers(welcome)) // in a program: worker.Serve

	id, err := send.Enqueue(ctx, c, User{Name: "Ada"})
	if err != nil {
		log.Fatal(err)
	}
	fmt.Println(send.Wait(ctx, c, id))
	// Output:
	// Welcome, Ada
	// <nil>
}

// A plain error is retried, and Fatal ends the job.
func ExampleJob_Handlers() {
	b, stop := start()
	defer stop()
	ctx, c := context.Background(), b.Client()

	b.Work(Welcome.Handlers(func(_ context.Context, t worker.Task, _ User) error {
		fmt.Println("attempt", t.Attempt)
		if t.Attempt < 4 {
			return errors.New("the mail server is down")
		}
		return worker.Fatal(errors.New("no such mailbox"))
	}), worker.Options{Slots: 16})

	id, err := Welcome.Enqueue(ctx, c, User{Name: "Ada"})
	if err != nil {
		log.Fatal(err)
	}
	if failed, ok := errors.AsType[*client.TaskError](b.Finish(ctx, id)); ok { // skips the backoffs
		fmt.Println(failed.Message)
	}
	// Output:
	// attempt 1
	// attempt 2
	// attempt 3
	// attempt 4
	// no such mailbox
}

func ExampleJob_Enqueue() {
	b, stop := start()
	defer stop()
	ctx, c := context.Background(), b.Client()

	id, err := Welcome.Enqueue(ctx, c, User{Name: "Ada"}, typed.Options{ID: "welcome-7", Delay: time.Hour})
	if err != nil {
		log.Fatal(err)
	}
	info, err := c.Get(ctx, id)
	fmt.Println(info.ID, info.State, info.MaxAttempts, err)
	// Output:
	// welcome-7 SCHEDULED 20 <nil>
}

func ExampleJob_EnqueueAll() {
	b, stop := start()
	defer stop()
	ctx, c := context.Background(), b.Client()

	_, err := Welcome.EnqueueAll(ctx, c, []User{{Name: "Ada"}, {Name: "Bo"}})
	fmt.Println(len(repartotest.Enqueued(ctx, b, Welcome)), err)
	// Output:
	// 2 <nil>
}

func ExampleJob_EnqueueTx() {
	b, stop := start()
	defer stop()
	ctx, c := context.Background(), b.Client()

	tx := b.Begin() // in a program: a pgx.Tx or a *sql.Tx
	_, err := Welcome.EnqueueTx(ctx, c, tx, User{Name: "Ada"})
	fmt.Println(repartotest.Enqueued(ctx, b, Welcome), err)

	err = tx.Commit(ctx)
	fmt.Println(repartotest.Enqueued(ctx, b, Welcome), err)
	// Output:
	// [] <nil>
	// [{Ada}] <nil>
}

func ExampleJob_Schedule() {
	b, stop := start()
	defer stop()
	ctx, c := context.Background(), b.Client()

	sweep := typed.DefineJob[typed.None]("sweep")
	handlers := sweep.Handlers(func(context.Context, worker.Task, typed.None) error { return nil })
	b.Work(handlers)

	err := sweep.Schedule(ctx, c, typed.None{}, typed.Schedule{Cron: []string{"30 2 * * *"}})
	if err != nil {
		log.Fatal(err)
	}
	fmt.Println(b.Finish(ctx, b.Trigger(ctx, "sweep")))
	// Output:
	// <nil>
}

func ExampleJob_Unique() {
	b, stop := start()
	defer stop()
	ctx, c := context.Background(), b.Client()

	reindex := typed.DefineJob[int]("reindex").Unique()
	for _, shop := range []int{7, 8, 7} {
		_, err := reindex.Enqueue(ctx, c, shop)
		if err != nil {
			log.Fatal(err)
		}
	}
	fmt.Println(repartotest.Enqueued(ctx, b, reindex))
	// Output:
	// [7 8]
}

// A run waits for a job without holding a slot.
func ExampleJob_Call() {
	b, stop := start()
	defer stop()
	ctx, c := context.Background(), b.Client()

	signUp := typed.DefineJob[User]("sign-up")
	run := signUp.Handlers(func(ctx context.Context, _ worker.Task, u User) error {
		return Welcome.Call(ctx, "welcome", u)
	})
	b.Work(worker.Merge(run, Welcome.Handlers(welcome)), worker.Options{Slots: 1})

	id, err := signUp.Enqueue(ctx, c, User{Name: "Ada"})
	if err != nil {
		log.Fatal(err)
	}
	fmt.Println(signUp.Wait(ctx, c, id))
	// Output:
	// Welcome, Ada
	// <nil>
}

func ExampleFunction_Run() {
	b, stop := start()
	defer stop()
	ctx, c := context.Background(), b.Client()

	b.Work(Resize.Handlers(resize))
	fmt.Println(Resize.Run(ctx, c, Image{Width: 100, Height: 50}))
	// Output:
	// {50} <nil>
}

// A schedule has the defaults of its definition.
func ExampleFunction_Schedule() {
	b, stop := start()
	defer stop()
	ctx, c := context.Background(), b.Client()

	patient := Resize.With(typed.Defaults{MaxAttempts: 10})
	err := patient.Schedule(ctx, c, Image{}, typed.Schedule{Every: time.Hour})
	if err != nil {
		log.Fatal(err)
	}
	info, err := c.Get(ctx, b.Trigger(ctx, "resize"))
	fmt.Println(info.MaxAttempts, err)
	// Output:
	// 10 <nil>
}

func ExampleConnect() {
	b, stop := start()
	defer stop()

	c, err := typed.Connect(b.Address()) // "": REPARTO_BALANCER
	if err != nil {
		log.Fatal(err)
	}
	defer c.Close()
	fmt.Println(Welcome.Enqueue(context.Background(), c, User{Name: "Ada"}, typed.Options{ID: "welcome-7"}))
	// Output:
	// welcome-7 <nil>
}
