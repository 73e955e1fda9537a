// Package textport serves programs that use the old text protocol, without changes to
// them: clients on one port, workers on another. For the balancer it is an ordinary
// gRPC client and worker, so text programs and gRPC programs can exchange tasks freely.
//
//	a, err := legacy.Listen(textport.Options{ClientAddress: "localhost:8888", WorkerAddress: "localhost:8889"})
//	…
//	err = a.Serve(ctx, conn) // until ctx ends; then it drains
//
// A line `TASK|id|data` submits a task of the function Options.Function with data as
// its payload. The outcome is sent as `RESULT|id|data` or `RESULT|id|ERROR: message`. A
// text worker that sends `REGISTER|id` becomes a worker of that function with one slot.
//
// A result or payload is the last field of a line. Line breaks at its end are removed,
// because the protocol ignores white space around a message. Data with other line
// breaks, or that is not UTF-8, can't be sent. Such a task fails with an error that
// says so, instead of delivering changed data.
package textport
