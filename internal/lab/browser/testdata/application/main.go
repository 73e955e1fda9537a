// Application embeds the balancer, and serves its console below /admin/jobs/ behind a login of its own.
package main

import (
	"context"
	"errors"
	"fmt"
	"log"
	"net"
	"net/http"
	"time"

	"reparto"
	"reparto/client"
	"reparto/worker"
	"reparto/worker/typed"
)

var order = typed.DefineJob[int]("order")

func placeOrder(ctx context.Context, _ worker.Task, amount int) error {
	if amount < 0 {
		return worker.Fatal(errors.New("the amount is negative"))
	}
	_, err := worker.Call(ctx, "pack", worker.ChildTask{Function: "pack"})
	return err
}

func pack(context.Context, worker.Task) ([]byte, error) {
	time.Sleep(2 * time.Second) // so that the page of the task opens before its end
	return []byte("packed"), nil
}

func check(err error) {
	if err != nil {
		log.Fatal(err)
	}
}

func main() {
	ctx := context.Background()
	b, err := reparto.Start(ctx, reparto.Options{Store: "memory:"})
	check(err)
	go b.Work(ctx, worker.Merge(order.Handlers(placeOrder), worker.Handlers{"pack": pack}), worker.Options{Slots: 16})
	check(order.Schedule(ctx, b.Client(), 1, typed.Schedule{Every: 24 * time.Hour}))
	for id, amount := range map[string]int{"good": 1, "bad": -1} {
		_, err := order.Enqueue(ctx, b.Client(), amount, client.DurableTask{ID: id, Key: "acme"})
		check(err)
		log.Println(order.Wait(ctx, b.Client(), id))
	}

	mux, console := http.NewServeMux(), b.Console("/admin/jobs/")
	mux.HandleFunc("/admin/jobs/", func(w http.ResponseWriter, r *http.Request) {
		if _, err := r.Cookie("admin"); err != nil {
			http.Redirect(w, r, "/login", http.StatusSeeOther)
			return
		}
		console.ServeHTTP(w, r)
	})
	mux.HandleFunc("GET /login", func(w http.ResponseWriter, _ *http.Request) {
		fmt.Fprint(w, `<html><link rel="icon" href="data:,"><form method="post"><button>Enter the shop</button></form>`)
	})
	mux.HandleFunc("POST /login", func(w http.ResponseWriter, r *http.Request) {
		http.SetCookie(w, &http.Cookie{Name: "admin", Value: "yes", Path: "/"})
		http.Redirect(w, r, "/admin/jobs/", http.StatusSeeOther)
	})
	mux.HandleFunc("/", func(w http.ResponseWriter, r *http.Request) {
		log.Println("stray request:", r.URL)
		http.NotFound(w, r)
	})
	port, err := net.Listen("tcp", "127.0.0.1:0")
	check(err)
	log.Println("listening for HTTP at", port.Addr())
	check(http.Serve(port, mux))
}
