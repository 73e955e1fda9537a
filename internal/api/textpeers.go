package api

import (
	"context"
	"errors"
	"fmt"
	"net/netip"
	"strings"
	"time"

	"google.golang.org/protobuf/types/known/durationpb"

	pb "reparto/gen/reparto/v1"
	"reparto/internal/api/admission"
	"reparto/internal/api/textpeers"
	"reparto/internal/core/task"
)

const (
	maxTextReport = 1000 // peers in one request
	// maxTextAddress limits an address or a port, in characters. The longest IPv6 address
	// with its zone is shorter.
	maxTextAddress = 64
	// maxTextAge limits the age of a reported event.
	maxTextAge = 100 * 365 * 24 * time.Hour
	// maxTextTasks limits a task count, so that sums do not overflow.
	maxTextTasks = 1 << 53
)

// TextPeers returns how many addresses use the text protocol, and their tasks.
func (s *Admin) TextPeers() textpeers.Counts { return s.text.Counts(time.Now()) }

func (s *Admin) ReportTextPeers(ctx context.Context, req *pb.ReportTextPeersRequest) (*pb.ReportTextPeersResponse, error) {
	r, err := textReportOf(req)
	if err != nil {
		return nil, err
	}
	r.Owner = admission.From(ctx).Principal()
	if err := s.text.Report(time.Now(), r); err != nil {
		return nil, refuseReport(r.Adapter, err)
	}
	return &pb.ReportTextPeersResponse{}, nil
}

func (s *Admin) ownTextPeers(req *pb.ListTextPeersRequest) (*pb.ListTextPeersResponse, error) {
	limit, token, err := pageUpTo(req.GetPageSize(), req.GetPageToken(), task.MaxIDLen+2*maxTextAddress+8)
	if err != nil {
		return nil, err
	}
	after, err := placeOf(token)
	if err != nil {
		return nil, err
	}
	found, room := s.text.List(time.Now(), after, limit+1), newPageRoom()
	resp := &pb.ListTextPeersResponse{}
	for i := range found {
		p := textPeerToWire(&found[i])
		if i == limit || !room.take(p) {
			resp.NextPageToken = pageToken(placeToken(found[i-1].Place))
			break
		}
		resp.TextPeers = append(resp.TextPeers, p)
	}
	return resp, nil
}

// refuseReport converts an error like Refuse, and adds the adapter's ID.
func refuseReport(adapter string, err error) error {
	err = Refuse(err)
	if r, ok := errors.AsType[*refusal](err); ok {
		r.metadata = map[string]string{"adapter_id": adapter}
		r.message = "text adapter " + adapter + ": " + r.message
	}
	return err
}

func textPeerToWire(p *textpeers.Listed) *pb.TextPeer {
	return &pb.TextPeer{
		AdapterId: p.Adapter, Kind: textKindsOnWire[p.Kind], Address: p.Address.String(), Port: p.Port,
		Connections: p.Connections, Tasks: p.Tasks,
		FirstSeenAgo: durationpb.New(p.First), LastSeenAgo: durationpb.New(p.Last),
	}
}

var textKindsOnWire = [...]pb.TextPeerKind{
	textpeers.Client: pb.TextPeerKind_TEXT_PEER_KIND_CLIENT, textpeers.Worker: pb.TextPeerKind_TEXT_PEER_KIND_WORKER,
}

// placeToken encodes a place for a page token.
func placeToken(p textpeers.Place) string {
	return strings.Join([]string{p.Port, p.Address.String(), p.Adapter, string('0' + rune(p.Kind))}, "\x00")
}

// placeOf decodes the result of placeToken; "" is the start of the listing.
func placeOf(token string) (p textpeers.Place, err error) {
	if token == "" {
		return p, nil
	}
	parts := strings.Split(token, "\x00")
	if len(parts) == 4 && (parts[3] == "0" || parts[3] == "1") {
		p = textpeers.Place{Port: parts[0], Adapter: parts[2], Kind: textpeers.Kind(parts[3][0] - '0')}
		if p.Address, err = netip.ParseAddr(parts[1]); err == nil {
			return p, nil
		}
	}
	return p, Invalid("page_token", "is not one of this listing; pass next_page_token from the previous response, or leave it empty")
}

// textReportOf validates and converts a report.
func textReportOf(req *pb.ReportTextPeersRequest) (*textpeers.Report, error) {
	r := &textpeers.Report{Adapter: req.GetAdapterId(), Run: req.GetRun()}
	for field, name := range map[string]string{"adapter_id": r.Adapter, "run": r.Run} {
		if err := task.CheckAdapterID(field, name); err != nil {
			return nil, Refuse(err)
		}
	}
	if n := len(req.GetTextPeers()); n > maxTextReport {
		return nil, Invalid("text_peers", fmt.Sprintf("are %d; give at most %d, and the others in further requests", n, maxTextReport))
	}
	r.Peers = make([]textpeers.Peer, len(req.GetTextPeers()))
	for i, from := range req.GetTextPeers() {
		if err := readPeer(&r.Peers[i], from); err != nil {
			return nil, numbered(err, "text_peers", i)
		}
	}
	return r, nil
}

// numbered adds an entry's index to an error about one of its fields.
func numbered(err error, list string, i int) error {
	if r, ok := errors.AsType[*refusal](err); ok {
		entry := fmt.Sprintf("%s[%d]", list, i)
		r.field, r.message = strings.Replace(r.field, list, entry, 1), strings.Replace(r.message, list, entry, 1)
	}
	return err
}

func readPeer(p *textpeers.Peer, from *pb.TextPeer) (err error) {
	switch from.GetKind() {
	case pb.TextPeerKind_TEXT_PEER_KIND_CLIENT:
		p.Kind = textpeers.Client
	case pb.TextPeerKind_TEXT_PEER_KIND_WORKER:
		p.Kind = textpeers.Worker
	default:
		return Invalid("text_peers.kind", fmt.Sprintf("is %d; give client (1) or worker (2)", from.GetKind()))
	}
	if err = task.CheckText("", from.GetAddress(), maxTextAddress); err == nil {
		p.Address, err = netip.ParseAddr(from.GetAddress())
	}
	if err != nil {
		return Invalid("text_peers.address", fmt.Sprintf("%.64q is not an IP address without a port", from.GetAddress()))
	}
	p.Address = p.Address.Unmap()
	if p.Port = from.GetPort(); p.Port == "" || len(p.Port) > maxTextAddress || strings.ContainsFunc(p.Port, unprintable) {
		return Invalid("text_peers.port", fmt.Sprintf("is %.64q; give 1 to %d printable characters, such as 0.0.0.0:8888", p.Port, maxTextAddress))
	}
	if p.Connections = from.GetConnections(); p.Connections < 0 {
		return Invalid("text_peers.connections", fmt.Sprintf("is %d; give 0 or more", p.Connections))
	}
	if p.Tasks = from.GetTasks(); p.Tasks < 0 || p.Tasks > maxTextTasks {
		return Invalid("text_peers.tasks", fmt.Sprintf("is %d; give 0 to %d", p.Tasks, int64(maxTextTasks)))
	}
	if p.First, err = span("text_peers.first_seen_ago", from.GetFirstSeenAgo(), 0, maxTextAge, 0); err == nil {
		p.Last, err = span("text_peers.last_seen_ago", from.GetLastSeenAgo(), 0, maxTextAge, 0)
	}
	return err
}

func unprintable(r rune) bool { return r <= ' ' || r > '~' }
