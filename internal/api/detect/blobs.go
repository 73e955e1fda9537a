package detect

import (
	"reparto/internal/engine/payloads"
	"reparto/internal/engine/problem"
)

func detectRefusedUploads(found problem.Findings, p *payloads.Payloads) {
	if r := p.Refusal(); r != nil {
		found.Add(problem.Fact{Kind: problem.UploadsRefused, Details: problem.Details("bytes", r.Size, "error", r.Err)})
	}
}

func detectForeignObjects(found problem.Findings, p *payloads.Payloads) {
	if objects, bytes := p.Foreign(); objects > 0 {
		found.Add(problem.Fact{Kind: problem.ForeignObjects, Details: problem.Details("count", objects, "bytes", bytes)})
	}
}
