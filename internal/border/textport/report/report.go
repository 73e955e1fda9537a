// Package report sends the balancer the list of programs that use the text protocol,
// and reads it back for a command.
package report

import (
	"context"
	"iter"
	"slices"
	"time"

	"google.golang.org/protobuf/types/known/durationpb"

	"reparto/client"
	pb "reparto/gen/reparto/v1"
	"reparto/internal/wire/paging"
)

// Kind is the role of a program that uses the text protocol.
type Kind string

// The kinds.
const (
	Client Kind = "CLIENT"
	Worker Kind = "WORKER"
)

// Peer is an address that uses the text protocol on one of an adapter's ports. All
// programs on one machine share it. The JSON names are those of the API.
type Peer struct {
	// Adapter is the adapter's ID. Only List sets it.
	Adapter string `json:"adapter_id"`
	Kind    Kind   `json:"kind"`
	Address string `json:"address"` // an IP address, without a port
	// Port is the address on which the adapter listens, such as "0.0.0.0:8888".
	Port        string `json:"port"`
	Connections int    `json:"connections"` // number of open connections
	// FirstSeen and LastSeen are ages: the time since the event.
	FirstSeen time.Duration `json:"first_seen_ago"`
	LastSeen  time.Duration `json:"last_seen_ago"`
	// Tasks is the number of tasks that a client has submitted or a worker has
	// answered.
	Tasks int64 `json:"tasks"`
}

// Adapter identifies the source of a report.
type Adapter struct {
	// ID must be the same in all reports, also after a restart: 1 to 128 of
	// [A-Za-z0-9._:-]. The principal that first reports with an ID owns it.
	ID string
	// Run must change with each start. It has the same form as ID.
	Run string
}

// Send reports peers to the balancer, 1000 in each request. Their tasks are counted
// since the start of the run. A report replaces earlier ones for the same address and
// leaves other addresses unchanged. After a minute without a report, the balancer
// considers the adapter and its connections gone. The error is a *client.Error; some
// peers may have been reported before it.
func Send(ctx context.Context, c *client.Client, from Adapter, peers []Peer) error {
	for req := range Requests(from, peers) {
		if err := c.Invoke(ctx, pb.AdminService_ReportTextPeers_FullMethodName, req, &pb.ReportTextPeersResponse{}); err != nil {
			return err
		}
	}
	return nil
}

// Requests yields the requests that Send makes for a report.
func Requests(from Adapter, peers []Peer) iter.Seq[*pb.ReportTextPeersRequest] {
	return func(yield func(*pb.ReportTextPeersRequest) bool) {
		for some := range slices.Chunk(peers, paging.Size) {
			req := &pb.ReportTextPeersRequest{AdapterId: from.ID, Run: from.Run, TextPeers: make([]*pb.TextPeer, len(some))}
			for i := range some {
				req.TextPeers[i] = some[i].toWire()
			}
			if !yield(req) {
				return
			}
		}
	}
}

// List yields the peers that a balancer knows, sorted by port, address and adapter. The
// balancer knows the peers reported since its start, and removes a peer after seven
// days without activity by default. The loop ends after the first error.
func List(ctx context.Context, c *client.Client) iter.Seq2[Peer, error] {
	return ListIn(ctx, c, false, new(Covered))
}

// Covered has the coverage of each page of a listing.
type Covered = []*pb.Coverage

// ListIn is like List, and with cluster for all balancers that share the store. It adds to covered.
func ListIn(ctx context.Context, c *client.Client, cluster bool, covered *Covered) iter.Seq2[Peer, error] {
	return paging.All(func(token string) ([]*pb.TextPeer, string, error) {
		resp := &pb.ListTextPeersResponse{}
		err := c.Invoke(ctx, pb.AdminService_ListTextPeers_FullMethodName, &pb.ListTextPeersRequest{PageSize: paging.Size, PageToken: token, Cluster: cluster}, resp)
		*covered = append(*covered, resp.GetCoverage())
		return resp.GetTextPeers(), resp.GetNextPageToken(), err
	}, peerOf)
}

var kinds = map[Kind]pb.TextPeerKind{Client: pb.TextPeerKind_TEXT_PEER_KIND_CLIENT, Worker: pb.TextPeerKind_TEXT_PEER_KIND_WORKER}

func (p *Peer) toWire() *pb.TextPeer {
	return &pb.TextPeer{
		Kind: kinds[p.Kind], Address: p.Address, Port: p.Port, Connections: int32(p.Connections), Tasks: p.Tasks,
		FirstSeenAgo: durationpb.New(p.FirstSeen), LastSeenAgo: durationpb.New(p.LastSeen),
	}
}

func peerOf(p *pb.TextPeer) Peer {
	to := Peer{
		Address: p.GetAddress(), Port: p.GetPort(), Adapter: p.GetAdapterId(), Connections: int(p.GetConnections()),
		FirstSeen: p.GetFirstSeenAgo().AsDuration(), LastSeen: p.GetLastSeenAgo().AsDuration(), Tasks: p.GetTasks(),
	}
	for kind, wire := range kinds {
		if wire == p.GetKind() {
			to.Kind = kind
		}
	}
	return to
}
