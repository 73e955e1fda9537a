// Package dispatch drives the balancer's state machine, which does no I/O itself. The package supplies the state with
// the time, carries out its effects (such as "send this task to that worker"), and manages waiting clients and
// connected workers.
//
// One mutex guards all decisions. A call changes the state, and queues the resulting messages for workers and clients
// before it releases the mutex. So effects never overtake one another. Nothing blocks under the mutex: each worker's
// session has a writer goroutine that sends the queued messages.
//
//	d, err := dispatch.Open(dispatch.Options{})
//	defer d.Close()
//	d.Submit(waiter, batch)          // for a client
//	ses, err := d.Attach(reg)        // for a worker:
//	for ses.Next(&out) == nil { … }  //   its writer
//	ses.Results(results)             //   its reader
//
// # Files
//
// The name of each file begins with its subject:
//
//   - admission: Submit and Enqueue, which accept or refuse new tasks.
//   - attempt: preparing an assignment with its payload and inputs, and receiving its output.
//   - cluster: other balancers: taking over their tasks, and sharing tasks, slots and results with them.
//   - crash: tasks whose worker or process was lost.
//   - dispatch: the Dispatcher itself: its options, its clock, the delivery of effects, and the drain.
//   - key: rules for the tasks of one key: strict order, keep-latest and unique tasks.
//   - limits: reading and changing the limits of the balancer and of functions.
//   - memory: counting the memory in use, and reading a task's attempts from the store if memory has only some of them.
//   - pager: bringing back the waiting tasks that are only in the store.
//   - run: workflows: steps, children, sleeps and signals.
//   - session: connected workers and their send queues.
//   - store: writing to the store, loading from it at the start, and handling its failures.
//   - task: reading, cancelling, retrying and deleting a durable task; its callback and its retention.
//   - view: listings, statistics, traces, and following the changes of tasks.
//   - wait: why a task is not queued yet, such as a delay or its dependencies.
package dispatch
