package api

import (
	"context"
	"errors"
	"slices"

	"google.golang.org/protobuf/proto"

	pb "reparto/gen/reparto/v1"
	"reparto/internal/core/task"
	"reparto/internal/engine/mail"
)

// Cluster is the other balancers of a shared store; see cluster.Cluster.
type Cluster interface {
	Mail() *mail.Box
	CutOff() bool
	CancelElsewhere(ctx context.Context, tasks []task.Record) (cancelled int64, left []task.Record, _ error)
	WhileLeased(ctx context.Context) (_ context.Context, stop func())
}

// ownCoverage returns the coverage of a response that describes only this balancer; nil if it works
// alone.
func (s *Admin) ownCoverage() *pb.Coverage { return s.coverageAmong(s.nodeNames()) }

func (s *Admin) coverageAmong(nodes nodeNames) *pb.Coverage {
	if len(nodes) == 0 {
		return nil
	}
	c := &pb.Coverage{CutOff: s.opt.Cluster != nil && s.opt.Cluster.CutOff()}
	for _, n := range nodes {
		name := nodes.of(n.Name, n.Address)
		switch {
		case n.Self:
			c.Node, c.Nodes = name, []string{name}
		case n.Name == "":
		case len(n.Journals) > 0:
			c.UnaskedNodes = append(c.UnaskedNodes, name)
		default:
			c.LinkedNodes = append(c.LinkedNodes, name)
		}
	}
	slices.Sort(c.UnaskedNodes)
	return c
}

// loadCoverage returns the coverage of a response from Options.ClusterLoad.
func (s *Admin) loadCoverage(missing []string) *pb.Coverage {
	nodes := s.nodeNames()
	c := s.coverageAmong(nodes)
	if c == nil {
		return nil
	}
	missing = nodes.ofSilent(missing)
	c.Nodes = append(c.Nodes, slices.DeleteFunc(c.UnaskedNodes, func(name string) bool { return slices.Contains(missing, name) })...)
	slices.Sort(c.Nodes)
	c.SilentNodes, c.UnaskedNodes = missing, nil
	return c
}

// clusterCall is a call that a balancer passes on to the others, after it has checked the request and
// the caller's right. The others answer for themselves alone.
type clusterCall[Request, Response proto.Message] struct {
	topic string
	own   func(*Admin, Request) (Response, error)
}

// answer is the response of one balancer.
type answer[Response any] struct {
	node string
	resp Response
}

func (r clusterCall[Request, Response]) serve(s *Admin) {
	mail.NewTopic[Request, Response](r.topic).Serve(s.opt.Cluster.Mail(), func(_ context.Context, req Request) (Response, error) { return r.own(s, req) })
}

// gather returns the response of this balancer, and if all is true those of the others after it.
func (r clusterCall[Request, Response]) gather(ctx context.Context, s *Admin, req Request, all bool) ([]answer[Response], *pb.Coverage, error) {
	own, err := r.own(s, req)
	if err != nil {
		return nil, nil, err
	}
	nodes := s.nodeNames()
	c := s.coverageAmong(nodes)
	answers := []answer[Response]{{c.GetNode(), own}}
	if !all || c == nil || s.opt.Cluster == nil {
		return answers, c, nil
	}
	c.UnaskedNodes = nil
	var unasked []string // they have stopped beating
	for _, reply := range mail.NewTopic[Request, Response](r.topic).AskOthers(ctx, s.opt.Cluster.Mail(), req) {
		name := nodes.of(reply.Balancer, reply.Address)
		switch {
		case errors.Is(reply.Err, mail.ErrTooOld):
			c.OutdatedNodes = append(c.OutdatedNodes, name)
		case reply.Err != nil && reply.Address == "":
			unasked = append(unasked, name)
		case reply.Err != nil:
			c.SilentNodes = append(c.SilentNodes, name)
		default:
			c.Nodes, answers = append(c.Nodes, name), append(answers, answer[Response]{name, reply.Answer})
		}
	}
	c.SilentNodes = append(c.SilentNodes, nodes.ofSilent(unasked)...)
	slices.Sort(c.SilentNodes)
	slices.Sort(c.Nodes)
	return answers, c, nil
}
