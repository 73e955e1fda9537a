package grpcport

import (
	"math"
	"testing"

	"google.golang.org/protobuf/proto"

	pb "reparto/gen/reparto/v1"
	"reparto/internal/engine/dispatch"
)

func TestFrame_AcksAndDrain_AreEncoded(t *testing.T) {
	var w workFrame
	got := w.fill(&dispatch.Frame{Acked: []uint64{7, 8}, Drain: true, Leave: true})
	if !proto.Equal(got, &pb.WorkResponse{AckedTokens: []uint64{7, 8}, Drain: &pb.Drain{Leave: true}}) {
		t.Errorf("frame %v", got)
	}
	if got = w.fill(&dispatch.Frame{Heartbeat: true}); !proto.Equal(got, &pb.WorkResponse{Heartbeat: &pb.Heartbeat{}}) {
		t.Errorf("frame %v: something of the one before was left", got)
	}
}

func TestProgress_InvalidPercent_IsCorrected(t *testing.T) {
	for in, want := range map[float64]float64{-1: 0, 0: 0, 50: 50, 100: 100, 101: 100, math.Inf(1): 100, math.Inf(-1): 0} {
		if got := progressFromWire(&pb.Progress{Percent: in}).Percent; got != want {
			t.Errorf("percent %v became %v, want %v", in, got, want)
		}
	}
	if got := progressFromWire(&pb.Progress{Percent: math.NaN()}).Percent; got != 0 {
		t.Errorf("NaN became %v", got)
	}
	long := make([]byte, 0, 2000)
	for len(long) < 1023 {
		long = append(long, 'x')
	}
	p := progressFromWire(&pb.Progress{Message: string(long) + "ñ…"})
	if p.Message != string(long) {
		t.Errorf("the message was cut to %d bytes, want 1023: the next character does not fit", len(p.Message))
	}
	if p = progressFromWire(&pb.Progress{Message: string(long) + "y"}); len(p.Message) != 1024 {
		t.Errorf("a message at the limit was cut to %d bytes", len(p.Message))
	}
}
