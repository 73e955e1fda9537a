package link

import (
	"time"

	linkpb "reparto/gen/reparto/link/v1"
	"reparto/internal/wire"
)

// magic is in each message. It keeps out what other programs send to the same address,
// which might otherwise look like a message by chance.
const magic = 0x52c3b1e5d70a9f41

// maxReusedBytes is the largest buffer that is kept for the next message.
const maxReusedBytes = 256 << 10

// send sends a message to one balancer, or to all if the address is empty. It reports
// whether the transport has taken it. The caller holds l.mu.
func (l *Link) send(to string, m *linkpb.Message) bool {
	m.Magic = magic
	body, err := wire.MarshalLink(l.encoded, m)
	if err != nil { // a string is not UTF-8, which the borders exclude
		l.log.Error("a message to another balancer can't be encoded", "error", err)
		return false
	}
	if cap(body) <= maxReusedBytes {
		l.encoded = body
	}
	return l.transport.Send(to, body) == nil
}

// handle handles one event of the transport.
func (l *Link) handle(e Event) {
	m, err := l.reader.Unmarshal(e.Body)
	understood := e.From != "" && e.Body != nil && err == nil && m.Magic == magic
	if understood && m.Assign != nil {
		l.confirmSuspect(e.From, m.Assign)
	}
	l.mu.Lock()
	defer l.mu.Unlock()
	switch {
	case l.stopped:
	case e.Up:
		l.connected()
	case e.Down:
		l.disconnected()
	case !understood:
		l.ignored++
	case m.Report != nil:
		l.heardReport(e.From, m.Report)
		l.heardVersion(e.From, m.Report.Descriptions)
	case m.Describe != nil:
		l.heardDescribe(e.From)
	case m.Descriptions != nil:
		l.heardDescriptions(e.From, m.Descriptions)
	case m.Hello != nil:
		l.heardHello(e.From, m.Hello)
	case m.Assign != nil:
		l.heardAssign(e.From, m.Assign)
	case m.Running != nil:
		l.heardRunning(e.From, m.Running)
	case m.Results != nil:
		l.heardResults(e.From, m.Results)
	case m.Resume != nil:
		l.heardResume(e.From, m.Resume)
	default: // of a newer version
		l.ignored++
	}
}

// connected resumes all conversations after the connection was made.
func (l *Link) connected() {
	if l.up.IsZero() {
		l.log.Info("connected to the other balancers")
	}
	l.up, l.reports.pause = time.Now(), 0
	l.report()
	for _, p := range l.peers {
		p.hello()
	}
}

func (l *Link) disconnected() {
	if l.up.IsZero() {
		return
	}
	l.log.Warn("the connection to the other balancers is lost; tasks that were handed over stay there for a while", "grace", l.opt.Grace)
	l.up = time.Time{}
	for _, p := range l.peers {
		p.close()
	}
}

// silent reports whether a balancer counts as gone that was last heard at the given time.
// While there is no connection, none does, nor soon after that.
func (l *Link) silent(now, heard time.Time) bool {
	return !l.up.IsZero() && now.Sub(heard) >= l.opt.Silence && now.Sub(l.up) >= l.opt.Silence
}
