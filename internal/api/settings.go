package api

import (
	"context"
	"maps"
	"slices"

	pb "reparto/gen/reparto/v1"
	"reparto/internal/api/admission"
	"reparto/internal/api/auth"
)

// Setting is a flag of the balancer. Value contains no secret, and Source says where it
// comes from.
type Setting struct{ Name, Value, Source string }

func (s *Admin) GetSettings(context.Context, *pb.GetSettingsRequest) (*pb.GetSettingsResponse, error) {
	resp := &pb.GetSettingsResponse{}
	if s.opt.Settings != nil {
		for _, v := range s.opt.Settings() {
			resp.Settings = append(resp.Settings, &pb.Setting{Name: v.Name, Value: v.Value, Source: v.Source})
		}
	}
	if s.opt.Directory != nil {
		principals := s.opt.Directory.Principals()
		for _, name := range slices.Sorted(maps.Keys(principals)) {
			resp.Principals = append(resp.Principals, principalToWire(principals[name]))
		}
	}
	return resp, nil
}

// callerToWire returns the rights of a caller, under the name by which it owns tasks; nil if
// callers are not identified.
func callerToWire(who *admission.Caller) *pb.Principal {
	p := who.Rights()
	if p == nil {
		return nil
	}
	to := principalToWire(p)
	to.Name, to.Member = who.Owner(), who.Member()
	return to
}

func principalToWire(p *auth.Principal) *pb.Principal {
	return &pb.Principal{
		Name: p.Name, Submit: p.SubmitPatterns(), Work: p.WorkPatterns(), Schedule: p.SchedulePatterns(), Answer: p.AnswerPatterns(),
		Administer: p.Administers(), Monitor: p.Monitors(), Observe: p.Observes(), Payloads: p.SeesPayloads(),
	}
}
