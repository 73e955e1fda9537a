package admission

import (
	"log/slog"
	"net"

	"reparto/internal/engine/account"
)

// connectionBytes is the memory of an idle connection, with its goroutines.
const connectionBytes = 32 << 10

// CountConnections returns a listener whose connections take their memory from an account. It
// closes and logs those that don't fit. Use it for peers that can't connect again; see also EvictConnections.
func CountConnections(l net.Listener, a *account.Account, log *slog.Logger) net.Listener {
	if a == nil || a.Limit() == 0 {
		return l
	}
	return &accounted{l, a, log}
}

type accounted struct {
	net.Listener
	account *account.Account
	log     *slog.Logger
}

func (l *accounted) Accept() (net.Conn, error) {
	for {
		conn, err := l.Listener.Accept()
		if err != nil {
			return nil, err
		}
		held, err := l.account.Take(account.Connections, "", connectionBytes)
		if err == nil {
			return &countedConn{Conn: conn, done: held.Release}, nil
		}
		_ = conn.Close() // no data was sent on it
		l.log.Warn("connection refused", "remote", conn.RemoteAddr().String(), "error", err)
	}
}
