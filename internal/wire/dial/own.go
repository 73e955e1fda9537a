package dial

import (
	"runtime"
	"slices"
	"sync"
	"weak"

	"google.golang.org/grpc"
)

// ownOption is an option of Reparto's own. gRPC does not reveal what an option does, so every other one may add an
// interceptor, or credentials that depend on the call.
type ownOption struct{ grpc.DialOption }

// Own marks options that treat all calls of a connection alike.
func Own(options ...grpc.DialOption) []grpc.DialOption {
	marked := make([]grpc.DialOption, len(options))
	for i, option := range options {
		marked[i] = ownOption{option}
	}
	return marked
}

// ownConns has a weak pointer to each connection for which IsOwn is true. A wrapper could carry that mark too, but
// programs get these connections, and some libraries take only a *grpc.ClientConn.
var ownConns sync.Map

// NewClient is grpc.NewClient. If all options come from Own, IsOwn is true for the connection.
func NewClient(target string, options ...grpc.DialOption) (*grpc.ClientConn, error) {
	conn, err := grpc.NewClient(target, options...)
	if err != nil || slices.ContainsFunc(options, isOfProgram) {
		return conn, err
	}
	key := weak.Make(conn)
	ownConns.Store(key, nil)
	runtime.AddCleanup(conn, func(key weak.Pointer[grpc.ClientConn]) { ownConns.Delete(key) }, key)
	return conn, nil
}

func isOfProgram(option grpc.DialOption) bool {
	_, isOwn := option.(ownOption)
	return !isOwn
}

// IsOwn reports whether conn is known to have no interceptors or credentials of the program.
func IsOwn(conn grpc.ClientConnInterface) bool {
	plain, _ := conn.(*grpc.ClientConn)
	_, isOwn := ownConns.Load(weak.Make(plain))
	return isOwn
}
