package inprocess

import (
	"context"

	"reparto/internal/border/textport/report"
)

// Report implements legacy.Balancer.
func (b *Balancer) Report(ctx context.Context, from report.Adapter, peers []report.Peer) error {
	for req := range report.Requests(from, peers) {
		if err := b.border.ReportTextPeers(ctx, req); err != nil {
			return err
		}
	}
	return nil
}
