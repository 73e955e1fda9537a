package admission

import (
	"log/slog"
	"net"
	"testing"
	"testing/synctest"
	"time"

	"reparto/internal/engine/account"
)

// endless is a listener at which a connection always waits.
type endless struct{ net.Listener }

func (endless) Accept() (net.Conn, error) {
	conn, _ := net.Pipe()
	return conn, nil
}

// fullPort is a port whose account has no room for any connection.
type fullPort struct {
	t       *testing.T
	l       net.Listener
	account account.Account
}

func withFullPort(t *testing.T, test func(*testing.T, *fullPort)) {
	synctest.Test(t, func(t *testing.T) {
		p := &fullPort{t: t}
		p.account.SetLimit(1 << 20)
		taken := p.account.Open(account.Connections, "")
		taken.Overdraw(1 << 30)
		p.l = EvictConnections(endless{}, &p.account, slog.New(slog.DiscardHandler))
		test(t, p)
	})
}

// accept returns a connection after use has brought it into a phase.
func (p *fullPort) accept(use func(*Connection)) *Connection {
	conn, err := p.l.Accept()
	if err != nil {
		p.t.Fatal(err)
	}
	c := ConnectionAt(conn.LocalAddr())
	use(c)
	time.Sleep(time.Microsecond) // simulated; gives each connection its own age
	return c
}

func (p *fullPort) counted() int {
	return (p.account.Usage()[account.Connections] - 1<<30) / connectionBytes
}

var phases = map[string]func(*Connection){
	"opening":    func(*Connection) {},
	"requesting": func(c *Connection) { c.BeginRequest() },
	"idle":       func(c *Connection) { c.BeginRequest(); c.EndRequest() },
	"served":     func(c *Connection) { c.BeginRequest(); c.Hold(); c.Release(); c.EndRequest() },
}

func TestEvictConnections_Flood_EvictsOnlyTheOldestOfItsKind(t *testing.T) {
	for flood, use := range phases {
		t.Run(flood, func(t *testing.T) {
			withFullPort(t, func(t *testing.T, p *fullPort) {
				old := map[string]*Connection{"calling": p.accept(func(c *Connection) { c.Hold() })}
				for name, use := range phases {
					old[name] = p.accept(use)
				}
				for range 3 * minSpare {
					p.accept(use)
				}
				for name, c := range old {
					if evicted := !c.Hold(); evicted != (name == flood) {
						t.Errorf("the old connection in the phase %s: evicted is %v", name, evicted)
					}
				}
				if got := p.counted(); got != minSpare+1 {
					t.Errorf("%d connections are counted; want the spare ones, and the one with a call", got)
				}
			})
		})
	}
}

func TestEvictConnections_AllHaveAcceptedCalls_EvictsNone(t *testing.T) {
	withFullPort(t, func(t *testing.T, p *fullPort) {
		for range 2 * minSpare {
			p.accept(func(c *Connection) { c.Hold() })
		}
		if got := p.counted(); got != 2*minSpare {
			t.Errorf("%d connections are left; want %d", got, 2*minSpare)
		}
	})
}

func TestEvictConnections_Burst_GivesEachTimeForItsFirstRequest(t *testing.T) {
	withFullPort(t, func(t *testing.T, p *fullPort) {
		began := time.Now()
		for range minSpare + 1 {
			p.accept(phases["opening"])
		}
		if took := time.Since(began); took < openingGrace {
			t.Errorf("the first was evicted after %v; want at least %v", took, openingGrace)
		}
	})
}
