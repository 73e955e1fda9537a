package llama

import (
	"maps"
	"slices"
	"testing"
)

// application is a server that keeps sessions in its own memory, and its client.
type application struct {
	server string   // a program of testdata
	client string   // a kind of testdata/visitors.mjs
	flags  []string // for the server's worker
	third  string   // the answer to a session's third visit
	// endsWithConnection is true if a session ends when its open connection breaks.
	endsWithConnection bool
}

var applications = map[string]application{
	"MCP": {server: "tools.py", client: "mcp", third: `{"visits":3,"isOwnColour":true}`},
	"express-session": {
		server: "cart.mjs", client: "cart", flags: []string{"--forward-session", "cookie:connect.sid"},
		third: `{"statuses":[303,200],"items":["item-1","item-2","item-3"],"cookies":["connect.sid=ID","last=item-3"]}`,
	},
	"Socket.IO_polling":   socketIO("polling", "polling"),
	"Socket.IO_websocket": socketIO("websocket", "websocket"),
	"Socket.IO_upgrade":   socketIO("upgrade", "websocket"),
}

// socketIO returns the application with a kind of client, which ends up with this transport.
func socketIO(client, transport string) application {
	return application{
		server: "chat.mjs", client: client, flags: []string{"--forward-session", "cookie:io"}, endsWithConnection: true,
		third: `{"messages":3,"transport":"` + transport + `","colour":"blue","isEchoed":true}`,
	}
}

// compare plays a story with each application, directly and through a balancer, and compares the answers.
func compare(t *testing.T, story func(*fleet)) {
	for _, name := range slices.Sorted(maps.Keys(applications)) {
		app := applications[name]
		t.Run(name, func(t *testing.T) {
			direct := startDirect(t, app)
			story(direct)
			forwarded := startForwarded(t, app)
			story(forwarded)
			wantEqual(t, forwarded.answers(), direct.answers(), app.third)
		})
	}
}

func TestSessions_ThreeServers_AnswersAreEqual(t *testing.T) {
	compare(t, func(f *fleet) {
		f.visit("a", "b", "c")
		f.visit("a", "b", "c")
	})
}

// A direct connection has no worker. So nothing happens to it, or it breaks if the session needs it open.
func TestSessions_WorkerRestartsWithItsID_AnswersAreEqual(t *testing.T) {
	compare(t, func(f *fleet) {
		switch {
		case !f.isDirect():
			f.stopWorker("b")
			f.visit("a", "c")
			f.startWorker("b")
		case f.app.endsWithConnection:
			f.servers["b"].process.Kill()
			f.visit("a", "c")
			f.startServer("b", f.servers["b"].address)
		default:
			f.visit("a", "c")
		}
		f.visit("a", "b", "c")
		f.visit("a", "b", "c")
	})
}

// The clients of the replaced server learn that their sessions have ended, and open new ones.
func TestSessions_WorkerAndServerAreReplaced_AnswersAreEqual(t *testing.T) {
	compare(t, func(f *fleet) {
		if !f.isDirect() {
			f.stopWorker("b")
		}
		f.servers["b"].process.Kill()
		f.visit("a", "c")
		f.startServer("d", f.servers["b"].address)
		if !f.isDirect() {
			f.startWorker("d")
		}
		f.visit("a", "b", "c")
		f.visit("a", "c", "d")
	})
}
