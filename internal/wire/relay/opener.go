package relay

import "context"

// Opener opens the relayed call of a handler's task, and runs use, which must send End. The context of use ends with
// the call. The result is the handler's error: nil if the balancer has passed on the whole answer.
type Opener func(use func(context.Context, *Conn)) error

// OpenerKey is the key of the Opener in the context of a handler. Only a worker that forwards has one.
type OpenerKey struct{}
