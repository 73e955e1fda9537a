package client

import (
	"context"
	"iter"
	"slices"
	"time"

	"google.golang.org/protobuf/types/known/durationpb"

	pb "reparto/gen/reparto/v1"
	"reparto/internal/wire/paging"
)

// TextPeerKind is the role of a program that speaks the text protocol.
//
// Deprecated: Use TextPeerKind of package gen/reparto/v1.
type TextPeerKind string

// The kinds.
//
// Deprecated: Use TextPeerKind of package gen/reparto/v1.
const (
	TextClient TextPeerKind = "client"
	TextWorker TextPeerKind = "worker"
)

var textPeerKinds = map[TextPeerKind]pb.TextPeerKind{
	TextClient: pb.TextPeerKind_TEXT_PEER_KIND_CLIENT, TextWorker: pb.TextPeerKind_TEXT_PEER_KIND_WORKER,
}

// TextPeer is an address that speaks the text protocol to one of an adapter's ports.
//
// Deprecated: Use TextPeer of package gen/reparto/v1, which describes the fields.
type TextPeer struct {
	Kind                   TextPeerKind
	Address, Port, Adapter string
	Connections            int
	FirstSeen, LastSeen    time.Duration
	Tasks                  int64
}

// TextAdapter identifies the source of a report.
//
// Deprecated: Use ReportTextPeersRequest of package gen/reparto/v1, which describes the fields.
type TextAdapter struct{ ID, Run string }

// TextPeers yields the addresses that speak the text protocol.
//
// Deprecated: Call AdminService.ListTextPeers by Invoke.
func (c *Client) TextPeers(ctx context.Context) iter.Seq2[TextPeer, error] {
	return paging.All(func(token string) ([]*pb.TextPeer, string, error) {
		req, resp := &pb.ListTextPeersRequest{PageSize: paging.Size, PageToken: token}, &pb.ListTextPeersResponse{}
		err := c.Invoke(ctx, pb.AdminService_ListTextPeers_FullMethodName, req, resp)
		return resp.GetTextPeers(), resp.GetNextPageToken(), err
	}, textPeerOf)
}

// ReportTextPeers sends the balancer the addresses that an adapter serves. Some of them may have
// been reported before an error.
//
// Deprecated: Call AdminService.ReportTextPeers by Invoke.
func (c *Client) ReportTextPeers(ctx context.Context, from TextAdapter, peers []TextPeer) error {
	for some := range slices.Chunk(peers, paging.Size) {
		req := &pb.ReportTextPeersRequest{AdapterId: from.ID, Run: from.Run}
		for _, p := range some {
			req.TextPeers = append(req.TextPeers, &pb.TextPeer{
				Kind: textPeerKinds[p.Kind], Address: p.Address, Port: p.Port, Connections: int32(p.Connections), Tasks: p.Tasks,
				FirstSeenAgo: durationpb.New(p.FirstSeen), LastSeenAgo: durationpb.New(p.LastSeen),
			})
		}
		if err := c.Invoke(ctx, pb.AdminService_ReportTextPeers_FullMethodName, req, &pb.ReportTextPeersResponse{}); err != nil {
			return err
		}
	}
	return nil
}

func textPeerOf(p *pb.TextPeer) TextPeer {
	to := TextPeer{
		Address: p.GetAddress(), Port: p.GetPort(), Adapter: p.GetAdapterId(), Connections: int(p.GetConnections()),
		FirstSeen: p.GetFirstSeenAgo().AsDuration(), LastSeen: p.GetLastSeenAgo().AsDuration(), Tasks: p.GetTasks(),
	}
	for kind, wire := range textPeerKinds {
		if wire == p.GetKind() {
			to.Kind = kind
		}
	}
	return to
}
