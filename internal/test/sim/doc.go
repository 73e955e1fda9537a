// Package sim runs whole clusters in simulated time, and checks the promises of
// docs/start/promises.md. It has only tests.
//
// A seed chooses a plan: the shape of the cluster, its limits, the features in use and the kinds of
// faults. A world runs that plan inside testing/synctest, with the balancers that cmd/balancer
// assembles, real gRPC and the Go SDK. Callers, workers and an operator write what they see into a
// history. Then the faults stop, every task must end, and one function for each promise reads the
// history.
//
//	.ci/seeds                                           # the fixed seeds
//	make sim FOR=10m                                    # new seeds
//	go test ./internal/test/sim -sim.repeat 7 -sim.log  # one seed, until it fails
//
// A seed fixes the choices of each actor, but not the order of goroutines. So a failure may need
// several runs to show again. Turn it into a direct test of the package at fault.
package sim
