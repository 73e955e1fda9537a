package textport

import (
	"context"
	"log/slog"
	"net"
	"os"
	"strconv"
	"sync"
	"time"

	"reparto/internal/border/textport/report"
)

const (
	// reportTimeout limits the duration of a report. lastReportTimeout limits the last
	// one, which must not delay the adapter's end.
	reportTimeout     = 10 * time.Second
	lastReportTimeout = time.Second
)

// reporter reports an adapter's peers to the balancer. A failed report has no
// consequences, because the next one contains the same data and more.
type reporter struct {
	to      Balancer
	from    report.Adapter
	peers   *peerTable
	every   time.Duration
	log     *slog.Logger
	failing bool
}

// reportPeers starts periodic reports, which continue after ctx has ended. The returned
// function stops them and sends a last report. The caller must call it after all
// connections have ended.
func (a *Adapter) reportPeers(ctx context.Context, to Balancer) (finish func()) {
	if a.o.ReportInterval < 0 {
		return func() {}
	}
	r := &reporter{
		to: to, from: report.Adapter{ID: a.id(), Run: a.run}, peers: a.peers, every: a.o.ReportInterval, log: a.o.Log,
	}
	ctx = context.WithoutCancel(ctx)
	running, stop := context.WithCancel(ctx)
	var wg sync.WaitGroup
	wg.Go(func() { r.run(running) })
	return func() {
		stop()
		wg.Wait()
		r.last(ctx)
	}
}

// run reports at every interval until ctx ends.
func (r *reporter) run(ctx context.Context) {
	tick := time.NewTicker(r.every)
	defer tick.Stop()
	for {
		select {
		case <-tick.C:
			r.note(ctx, r.report(ctx, reportTimeout))
		case <-ctx.Done():
			return
		}
	}
}

func (r *reporter) report(ctx context.Context, within time.Duration) error {
	ctx, cancel := context.WithTimeout(ctx, within)
	defer cancel()
	return r.to.Report(ctx, r.from, r.peers.peers())
}

// note logs when reports begin to fail, and when they succeed again.
func (r *reporter) note(ctx context.Context, err error) {
	switch {
	case ctx.Err() != nil:
	case err != nil && !r.failing:
		r.failing = true
		r.log.Warn("can't report the text peers to the balancer; trying again", "adapter_id", r.from.ID, "error", err, "again_in", r.every)
	case err == nil && r.failing:
		r.failing = false
		r.log.Info("reports about text peers reach the balancer again", "adapter_id", r.from.ID)
	}
}

// last sends the final report, after all connections have ended.
func (r *reporter) last(ctx context.Context) {
	if err := r.report(ctx, lastReportTimeout); err != nil {
		r.log.Debug("can't send the last report of the text peers to the balancer", "adapter_id", r.from.ID, "error", err)
	}
}

// id returns the adapter's ID: the configured one, or the machine's name with the
// ports, which no other adapter on that machine has.
func (a *Adapter) id() string {
	if a.o.ID != "" {
		return a.o.ID
	}
	host, err := os.Hostname()
	if err != nil || host == "" {
		host = "adapter"
	}
	ports := ""
	for _, addr := range []net.Addr{a.ClientAddr(), a.WorkerAddr()} {
		switch addr := addr.(type) {
		case *net.TCPAddr:
			ports += ":" + strconv.Itoa(addr.Port)
		case *net.UnixAddr:
			end := addr.Name[max(0, len(addr.Name)-32):]
			ports += ":" + string(appendClean(nil, []byte(end), "._-", len(end)))
		}
	}
	return string(appendClean(nil, []byte(host), "._-", maxID-len(ports))) + ports
}
