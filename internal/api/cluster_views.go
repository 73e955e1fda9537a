package api

import (
	"cmp"
	"context"
	"net/netip"
	"slices"
	"strings"

	"google.golang.org/grpc/codes"
	"google.golang.org/protobuf/proto"
	"google.golang.org/protobuf/types/known/durationpb"

	"reparto/gen/reason"
	pb "reparto/gen/reparto/v1"
	"reparto/internal/api/textpeers"
	"reparto/internal/engine/dispatch"
)

// The calls that can speak for all balancers. Their topics must never change.
var (
	workersCall   = clusterCall[*pb.ListWorkersRequest, *pb.ListWorkersResponse]{"ListWorkers", (*Admin).ownWorkers}
	keysCall      = clusterCall[*pb.ListKeysRequest, *pb.ListKeysResponse]{"ListKeys", (*Admin).ownKeys}
	textPeersCall = clusterCall[*pb.ListTextPeersRequest, *pb.ListTextPeersResponse]{"ListTextPeers", (*Admin).ownTextPeers}
	drainCall     = clusterCall[*pb.DrainWorkerRequest, *pb.DrainWorkerResponse]{"DrainWorker", (*Admin).drainHere}

	poolCall         = clusterCall[*pb.GetPoolRequest, *pb.GetPoolResponse]{"GetPool", (*Admin).ownPool}
	problemsCall     = clusterCall[*pb.ListProblemsRequest, *pb.ListProblemsResponse]{"ListProblems", (*Admin).ownProblems}
	poolProblemsCall = clusterCall[*pb.ListPoolProblemsRequest, *pb.ListPoolProblemsResponse]{
		"ListPoolProblems", (*Admin).ownPoolProblems,
	}
)

// serveOthers answers the calls that other balancers pass on.
func (s *Admin) serveOthers() {
	if s.opt.Cluster != nil {
		workersCall.serve(s)
		keysCall.serve(s)
		textPeersCall.serve(s)
		drainCall.serve(s)
		poolCall.serve(s)
		problemsCall.serve(s)
		poolProblemsCall.serve(s)
	}
}

// ListWorkers implements AdminService.
func (s *Admin) ListWorkers(ctx context.Context, req *pb.ListWorkersRequest) (*pb.ListWorkersResponse, error) {
	answers, coverage, err := workersCall.gather(ctx, s, req, req.GetCluster())
	if err != nil {
		return nil, err
	}
	resp := answers[0].resp
	if resp.Coverage = coverage; !req.GetCluster() {
		return resp, nil
	}
	resp.CrashLoops = crashLoopsOf(answers)
	pages := make([]partialPage[*pb.Worker], len(answers))
	for i, a := range answers {
		for _, w := range a.resp.GetWorkers() {
			w.Node = a.node
		}
		pages[i] = partialPage[*pb.Worker]{a.resp.GetWorkers(), a.resp.GetNextPageToken() != ""}
	}
	all, more := mergePages(pages, req.GetPageSize(), func(a, b *pb.Worker) int { return strings.Compare(a.GetWorkerId(), b.GetWorkerId()) })
	slices.SortFunc(all, func(a, b *pb.Worker) int {
		return cmp.Or(strings.Compare(a.GetWorkerId(), b.GetWorkerId()), strings.Compare(a.GetNode(), b.GetNode()))
	})
	if resp.Workers, resp.NextPageToken = all, ""; more {
		resp.NextPageToken = pageToken(all[len(all)-1].GetWorkerId())
	}
	return resp, nil
}

// crashLoopsOf returns the crash loops of all balancers, those with the most losses first.
func crashLoopsOf(answers []answer[*pb.ListWorkersResponse]) (all []*pb.CrashLoop) {
	for _, a := range answers {
		for _, l := range a.resp.GetCrashLoops() {
			l.Node, all = a.node, append(all, l)
		}
	}
	slices.SortStableFunc(all, func(a, b *pb.CrashLoop) int { return cmp.Compare(b.GetLosses(), a.GetLosses()) })
	return all
}

// ListTextPeers implements AdminService.
func (s *Admin) ListTextPeers(ctx context.Context, req *pb.ListTextPeersRequest) (*pb.ListTextPeersResponse, error) {
	answers, coverage, err := textPeersCall.gather(ctx, s, req, req.GetCluster())
	if err != nil {
		return nil, err
	}
	resp := answers[0].resp
	if resp.Coverage = coverage; len(answers) == 1 {
		return resp, nil
	}
	pages := make([]partialPage[*pb.TextPeer], len(answers))
	for i, a := range answers {
		pages[i] = partialPage[*pb.TextPeer]{a.resp.GetTextPeers(), a.resp.GetNextPageToken() != ""}
	}
	order := func(a, b *pb.TextPeer) int { return placeOfPeer(a).Compare(placeOfPeer(b)) }
	all, more := mergePages(pages, req.GetPageSize(), order)
	// An adapter that has moved to another balancer has reported its totals to both.
	slices.SortFunc(all, func(a, b *pb.TextPeer) int {
		return cmp.Or(order(a, b), cmp.Compare(a.GetLastSeenAgo().AsDuration(), b.GetLastSeenAgo().AsDuration()))
	})
	all = slices.CompactFunc(all, func(a, b *pb.TextPeer) bool { return order(a, b) == 0 })
	if resp.TextPeers, resp.NextPageToken = all, ""; more {
		resp.NextPageToken = pageToken(placeToken(placeOfPeer(all[len(all)-1])))
	}
	return resp, nil
}

func placeOfPeer(p *pb.TextPeer) textpeers.Place {
	address, _ := netip.ParseAddr(p.GetAddress()) // a balancer has formatted it
	place := textpeers.Place{Port: p.GetPort(), Address: address, Adapter: p.GetAdapterId(), Kind: textpeers.Client}
	if p.GetKind() == pb.TextPeerKind_TEXT_PEER_KIND_WORKER {
		place.Kind = textpeers.Worker
	}
	return place
}

// partialPage is one balancer's page of a listing.
type partialPage[M any] struct {
	entries []M
	more    bool
}

// mergePages joins pages that begin at the same place into one. It ends where the first of them
// that has a next page ends. It keeps equal entries together, since a token can't point between them.
func mergePages[M proto.Message](pages []partialPage[M], size int32, order func(a, b M) int) (all []M, more bool) {
	for _, p := range pages {
		all = append(all, p.entries...)
	}
	for _, p := range pages {
		if p.more && len(p.entries) > 0 {
			all, more = slices.DeleteFunc(all, func(m M) bool { return order(m, p.entries[len(p.entries)-1]) > 0 }), true
		}
	}
	slices.SortStableFunc(all, order)
	room, limit, whole := newPageRoom(), int(cmp.Or(size, defaultPage)), 0
	for i, m := range all {
		if i > 0 && order(all[i-1], m) != 0 {
			whole = i
		}
		if full := i >= limit || !room.take(m); full && whole > 0 {
			return all[:whole], true
		}
	}
	return all, more
}

// ListKeys implements AdminService.
func (s *Admin) ListKeys(ctx context.Context, req *pb.ListKeysRequest) (*pb.ListKeysResponse, error) {
	limit, _, err := page(req.GetPageSize(), "")
	if err != nil {
		return nil, err
	}
	if req.GetCluster() { // a key may be busy in total, and among the busiest nowhere
		req = proto.CloneOf(req)
		req.PageSize = maxPage
	}
	answers, coverage, err := keysCall.gather(ctx, s, req, req.GetCluster())
	if err != nil {
		return nil, err
	}
	resp := answers[0].resp
	if len(answers) > 1 {
		resp = sumOfKeys(answers)
	}
	resp.Keys, resp.Coverage = resp.Keys[:min(limit, len(resp.Keys))], coverage
	return resp, nil
}

// sumOfKeys adds up the keys of several balancers, the busiest first.
func sumOfKeys(answers []answer[*pb.ListKeysResponse]) *pb.ListKeysResponse {
	sum, known := &pb.ListKeysResponse{}, map[[2]string]*pb.Key{}
	for _, a := range answers {
		sum.Total = max(sum.Total, a.resp.GetTotal())
		for _, k := range a.resp.GetKeys() {
			name := [2]string{k.GetOwner(), k.GetKey()}
			to := known[name]
			if to == nil {
				known[name], sum.Keys = k, append(sum.Keys, k)
				continue
			}
			to.Queued, to.Running, to.Behind = to.Queued+k.Queued, to.Running+k.Running, to.Behind+k.Behind
			to.Limited = to.Limited || k.Limited
			to.OldestAge, to.NextTokenIn = longer(to.OldestAge, k.OldestAge), longer(to.NextTokenIn, k.NextTokenIn)
		}
	}
	sum.Total = max(sum.Total, int64(len(sum.Keys)))
	slices.SortFunc(sum.Keys, func(a, b *pb.Key) int {
		return cmp.Or(cmp.Compare(b.Queued+b.Running+b.Behind, a.Queued+a.Running+a.Behind), strings.Compare(a.Key, b.Key), strings.Compare(a.Owner, b.Owner))
	})
	return sum
}

func longer(a, b *durationpb.Duration) *durationpb.Duration {
	if a == nil || b.AsDuration() > a.AsDuration() {
		return b
	}
	return a
}

// DrainWorker implements AdminService.
func (s *Admin) DrainWorker(ctx context.Context, req *pb.DrainWorkerRequest) (*pb.DrainWorkerResponse, error) {
	answers, coverage, err := drainCall.gather(ctx, s, req, true)
	if err != nil {
		return nil, err
	}
	resp := &pb.DrainWorkerResponse{Coverage: coverage}
	for _, a := range answers {
		if len(a.resp.GetNodes()) > 0 {
			resp.Nodes = append(resp.Nodes, a.node)
		}
	}
	if len(resp.Nodes) == 0 {
		return nil, workerNotFound(coverage)
	}
	if slices.Sort(resp.Nodes); coverage == nil {
		resp.Nodes = nil
	}
	return resp, nil
}

// workerNotFound names the balancers at which the worker may still be.
func workerNotFound(c *pb.Coverage) error {
	unreached := slices.Concat(c.GetSilentNodes(), c.GetOutdatedNodes(), c.GetLinkedNodes())
	if len(unreached) == 0 {
		return Refuse(dispatch.ErrWorkerNotFound)
	}
	return NewRefusal(codes.NotFound, reason.WorkerNotFound,
		"no such worker is connected to "+strings.Join(c.GetNodes(), ", ")+"; these balancers were not reached, and may have it: "+strings.Join(unreached, ", "))
}
