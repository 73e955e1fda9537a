package doctor

import (
	"errors"
	"strings"
	"testing"
	"time"

	pb "reparto/gen/reparto/v1"
	"reparto/internal/engine/link/rabbit"
)

func TestRabbitMQ_EachState_IsReportedWithARemedy(t *testing.T) {
	version := func(product, version string) Finding {
		return brokerVersion(&rabbit.Inspection{Product: product, Version: version})
	}
	peer := func(n *pb.Node) Finding {
		return clusterFinding(&pb.ListNodesResponse{Nodes: []*pb.Node{{Name: "a", Version: "v1"}, {}, n}})
	}
	for _, c := range []struct {
		got    Finding
		status Status
		text   string
	}{
		{version("RabbitMQ", "3.10.8"), OK, "3.10.8"},
		{version("RabbitMQ", "4.0.1"), OK, "4.0.1"},
		{version("RabbitMQ", "3.9.2"), Warn, "3.10 or later"},
		{version("Other", "5.0"), Warn, "3.10 or later"},
		{brokerDelivery(&rabbit.Inspection{Delivery: time.Millisecond}), OK, "1ms"},
		{brokerDelivery(&rabbit.Inspection{Alarm: "low on disk"}), Fail, "low on disk"},
		{brokerDelivery(&rabbit.Inspection{Vhost: "v", User: "u", Err: errors.New("ACCESS_REFUSED")}), Fail, "set_permissions -p v u"},
		{brokerDelivery(&rabbit.Inspection{Err: errors.New("no answer")}), Fail, "no answer"},
		{peer(&pb.Node{Name: "b", Link: &pb.NodeLink{Connected: true}}), OK, "balancers: a, b"},
		{peer(&pb.Node{Name: "b", Version: "v2"}), Warn, "v1, v2"},
	} {
		if f := c.got; f.Status != c.status || !strings.Contains(f.Said+f.Do, c.text) || (f.Do == "") != (f.Status == OK) {
			t.Errorf("got %+v, want %s with %q", f, c.status, c.text)
		}
	}
}
