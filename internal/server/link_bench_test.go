package server

import (
	"slices"
	"sync"
	"testing"
	"time"

	amqp "github.com/rabbitmq/amqp091-go"

	"reparto/client"
	"reparto/internal/test/testkit/servers"
	"reparto/worker"
)

// BenchmarkLink compares tasks that run at a worker of another balancer with those that run
// at one of their own, and with messages through RabbitMQ without any balancer. All are
// measured in turn, in this process. Ratios are medians.
func BenchmarkLink(b *testing.B) {
	broker := servers.SharedRabbitMQ(b)
	url := broker.URL("")
	here := startLinked(b, url, "here")
	startLinked(b, url, "there")
	submit := func(function string) func() error {
		return func() error {
			_, err := here.Submit(b.Context(), client.Task{Function: function, Payload: []byte("123456789")})
			return err
		}
	}
	one, frame := openEcho(b, url, 9), openEcho(b, url, 256*60)
	for _, call := range []func() error{submit("here"), submit("there"), one.call, frame.call} {
		if err := call(); err != nil {
			b.Fatal(err)
		}
	}
	const local, remote, raw, rpc, callbacks = 0, 1, 2, 3, 4
	var waits, rates [5][]float64
	var spent [5]time.Duration // by RabbitMQ
	var calls [5]float64
	for b.Loop() {
		for range 5 {
			for i, call := range []func() error{local: submit("here"), remote: submit("there"), raw: one.call} {
				waits[i] = append(waits[i], medianWait(b, call))
			}
			for i, run := range []func(time.Duration) float64{
				local: closedLoop(1024, submit("here")), remote: closedLoop(1024, submit("there")),
				raw: closedLoop(4, frame.call), rpc: closedLoop(1024, one.call), callbacks: callbackLoop(b, here, "there"),
			} {
				began, before := time.Now(), broker.CPU(b)
				rates[i] = append(rates[i], run(time.Second))
				spent[i] += broker.CPU(b) - before
				calls[i] += rates[i][len(rates[i])-1] * time.Since(began).Seconds()
			}
		}
	}
	ratio := func(f func(i int) float64) float64 {
		var all []float64
		for i := range waits[local] {
			all = append(all, f(i))
		}
		return median(all)
	}
	b.ReportMetric(0, "ns/op")
	b.ReportMetric(ratio(func(i int) float64 { return (waits[remote][i] - waits[local][i]) / waits[raw][i] }), "extra-wait/round-trip")
	b.ReportMetric(ratio(func(i int) float64 { return rates[remote][i] / rates[local][i] }), "rate/local")
	b.ReportMetric(ratio(func(i int) float64 { return rates[remote][i] / (256 * rates[raw][i]) }), "rate/frames")
	b.ReportMetric(ratio(func(i int) float64 { return rates[remote][i] / rates[rpc][i] }), "rate/rpc")
	b.ReportMetric(ratio(func(i int) float64 { return rates[callbacks][i] / rates[rpc][i] }), "callback-rate/rpc")
	brokerCPU := func(i int) float64 { return float64(spent[i].Nanoseconds()) / calls[i] }
	b.ReportMetric(brokerCPU(remote)/(brokerCPU(raw)/256), "broker-cpu/frames")
	b.Logf("processor time of RabbitMQ: %.0f ns a task, %.0f ns in messages of 256", brokerCPU(remote), brokerCPU(raw)/256)
	b.Logf("p50: here %.0f µs, there %.0f µs, round trip of a message %.0f µs", median(waits[local]), median(waits[remote]), median(waits[raw]))
	b.Logf("tasks/s with 1,024 in flight: here %.0f, there %.0f; messages of 256: %.0f, a message a task: %.0f",
		median(rates[local]), median(rates[remote]), 256*median(rates[raw]), median(rates[rpc]))
}

// callbackLoop is like closedLoop with 1,024 callers, but needs no goroutine for each task.
func callbackLoop(b *testing.B, c *client.Client, function string) func(time.Duration) float64 {
	t := client.Task{Function: function, Payload: []byte("123456789")}
	return func(d time.Duration) float64 {
		var chains sync.WaitGroup
		var done func(client.Outcome, error)
		n, began := 0, time.Now()
		done = func(_ client.Outcome, err error) {
			if n++; err != nil {
				b.Error(err)
			} else if time.Since(began) < d {
				c.SubmitNext(b.Context(), t, done)
				return
			}
			chains.Done()
		}
		for range 1024 {
			chains.Add(1)
			c.SubmitFunc(b.Context(), t, done)
		}
		chains.Wait()
		return float64(n) / time.Since(began).Seconds()
	}
}

func median(all []float64) float64 {
	all = slices.Sorted(slices.Values(all))
	return all[len(all)/2]
}

// medianWait returns how long a call takes, one after another, in microseconds.
func medianWait(b *testing.B, call func() error) float64 {
	var took []float64
	for began := time.Now(); time.Since(began) < 200*time.Millisecond || len(took) < 10; {
		start := time.Now()
		if err := call(); err != nil {
			b.Fatal(err)
		}
		took = append(took, float64(time.Since(start).Nanoseconds())/1000)
	}
	return median(took)
}

// startLinked starts a balancer with a worker for a function of the balancer's name, and
// returns a client.
func startLinked(b *testing.B, url, name string) *client.Client {
	l := linkBalancer(b, name, Link{URL: url})
	l.work(worker.Handlers{name: quick}, 2048)
	return l.Client
}

// echo sends messages to a queue, from which another connection sends them back.
type echo struct {
	b       *testing.B
	send    chan chan struct{}
	message []byte
}

func openEcho(b *testing.B, url string, size int) *echo {
	e := &echo{b: b, send: make(chan chan struct{}), message: make([]byte, size)}
	there, at, received := open(b, url)
	back, home, answers := open(b, url)
	publish := func(ch *amqp.Channel, to string, body []byte) {
		_ = ch.PublishWithContext(b.Context(), "", to, false, false, amqp.Publishing{Body: body})
	}
	go func() { // ends with the connection
		for d := range received {
			publish(there, home, d.Body)
		}
	}()
	waiting := make(chan chan struct{}, 2048) // answers arrive in order
	go func() {
		for range answers {
			close(<-waiting)
		}
	}()
	go func() {
		for {
			select {
			case done := <-e.send:
				waiting <- done
				publish(back, at, e.message)
			case <-b.Context().Done():
				return
			}
		}
	}()
	return e
}

func open(b *testing.B, url string) (*amqp.Channel, string, <-chan amqp.Delivery) {
	conn, err := amqp.Dial(url)
	if err != nil {
		b.Fatal(err)
	}
	b.Cleanup(func() { _ = conn.Close() })
	ch, err := conn.Channel()
	if err != nil {
		b.Fatal(err)
	}
	q, err := ch.QueueDeclare("", false, true, true, false, nil)
	if err != nil {
		b.Fatal(err)
	}
	messages, err := ch.Consume(q.Name, "", true, true, false, false, nil)
	if err != nil {
		b.Fatal(err)
	}
	return ch, q.Name, messages
}

func (e *echo) call() error {
	done := make(chan struct{})
	e.send <- done
	select {
	case <-done:
		return nil
	case <-e.b.Context().Done():
		return e.b.Context().Err()
	}
}
