package doctor

import (
	"context"
	"fmt"
	"slices"
	"strings"

	pb "reparto/gen/reparto/v1"
	"reparto/internal/engine/link/rabbit"
	"reparto/internal/text/timespan"
)

// ExamineRabbitMQ examines the server through which balancers exchange tasks: login, version,
// permissions and alarms. location and cluster are the --link and the --cluster of the
// balancers. It calls notify with each finding. Report.Reached is false if the login failed.
func ExamineRabbitMQ(ctx context.Context, location, cluster string, notify func(Finding)) *Report {
	e := &examination{notify: notify}
	i, err := rabbit.Inspect(ctx, location, cluster)
	if err != nil {
		e.found(Finding{Check: "rabbitmq", Status: Fail, Said: oneLine(err.Error()), Do: "check the address, the user, the password and the virtual host in the URL"})
		return &e.report
	}
	e.report.Reached = true
	e.found(brokerVersion(i))
	e.found(brokerDelivery(i))
	return &e.report
}

// CheckRabbitMQ returns an error, without the password, if location is no URL of RabbitMQ.
func CheckRabbitMQ(location string) error { return rabbit.Check(location) }

func brokerVersion(i *rabbit.Inspection) Finding {
	f := Finding{
		Check: "rabbitmq", Status: OK, Said: oneLine(fmt.Sprintf("%s %s, virtual host %s, user %s", i.Product, i.Version, i.Vhost, i.User)),
		Values: map[string]any{"version": i.Version, "vhost": i.Vhost, "user": i.User},
	}
	var major, minor int
	_, err := fmt.Sscanf(i.Version, "%d.%d", &major, &minor)
	if err != nil || i.Product != "RabbitMQ" || major < 3 || major == 3 && minor < 10 {
		f.Status, f.Do = Warn, "use RabbitMQ 3.10 or later; Reparto is not tested with this server"
	}
	return f
}

func brokerDelivery(i *rabbit.Inspection) Finding {
	f := Finding{Check: "delivery", Status: Fail}
	switch {
	case i.Alarm != "":
		f.Said = "RabbitMQ has an alarm and accepts no messages: " + oneLine(i.Alarm)
		f.Do = "free memory or disk space there; rabbitmq-diagnostics alarms names the server"
	case i.Err != nil && strings.Contains(i.Err.Error(), "ACCESS_REFUSED"):
		f.Said = oneLine(i.Err.Error())
		f.Do = fmt.Sprintf(`rabbitmqctl set_permissions -p %s %s '^reparto[.]' '^(reparto[.].*|amq[.]default)$' '^reparto[.]'`, i.Vhost, i.User)
	case i.Err != nil:
		f.Said, f.Do = oneLine(i.Err.Error()), "see the log of RabbitMQ"
	default:
		f.Status, f.Said = OK, "no alarm, and the permissions suffice; a message arrives in "+timespan.Rounded(i.Delivery)
		f.Values = map[string]any{"delivery_ms": millis(i.Delivery)}
	}
	return f
}

// cluster reports how the balancer sees the other balancers. It reports nothing if the
// balancer works alone, or if the caller may not list them.
func (e *examination) cluster(ctx context.Context) {
	limited, cancel := e.within(ctx)
	defer cancel()
	if resp, err := pb.NewAdminServiceClient(e.conn).ListNodes(limited, &pb.ListNodesRequest{}); err == nil && len(resp.Nodes) > 0 {
		e.found(clusterFinding(resp))
		e.journalsOfNodes(resp.GetNodes())
	}
}

func clusterFinding(resp *pb.ListNodesResponse) Finding {
	var names, versions []string
	for _, n := range resp.Nodes {
		if n.Name == "" { // a node journal that awaits its adoption
			continue
		}
		names = append(names, n.Name)
		if n.Version != "" && !slices.Contains(versions, n.Version) {
			versions = append(versions, n.Version)
		}
	}
	f := Finding{Check: "cluster", Status: OK, Said: "balancers: " + strings.Join(names, ", "), Values: map[string]any{"balancers": names}}
	if len(versions) > 1 {
		f.Status, f.Said, f.Do = Warn, "the balancers have different versions: "+strings.Join(versions, ", "), "finish the upgrade"
	}
	f.Said = oneLine(f.Said)
	return f
}
