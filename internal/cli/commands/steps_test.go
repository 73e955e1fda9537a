package commands

import (
	"context"
	"testing"

	"reparto/internal/cli"
	"reparto/worker"
)

func TestGetAndList_Run_ShowItsStepsAndChildren(t *testing.T) {
	b := startBalancer(t, worker.Handlers{"order": func(ctx context.Context, _ worker.Task) ([]byte, error) {
		if err := worker.Checkpoint(ctx, "cursor", 41); err != nil {
			return nil, err
		}
		if _, err := worker.Start(ctx, "ask", worker.ChildTask{Function: "approve", Manual: true, Detach: true}); err != nil {
			return nil, err
		}
		return worker.Call(ctx, "total", worker.ChildTask{Function: "sum", Payload: []byte("1,2")})
	}})
	b.want(t, cli.OK, `.*`, "enqueue", "--wait", "--id", "order-7", "order", "x")
	b.want(t, cli.OK, `.*children +1 scheduled, 1 succeeded\n.*\ncursor +checkpoint +\d [^\n]* 41 \(2 bytes\)\n\nATTEMPT[^\n]*\n([^\n]* suspended\n)?[^\n]* result\n`, "get", "order-7")
	b.want(t, cli.OK, `.*"children":\[\{"state":"SCHEDULED","tasks":1\}.*"steps":\[\{"name":"cursor","kind":"CHECKPOINT".*`, "get", "--output", "json", "order-7")
	b.want(t, cli.OK, `ID [^\n]* CHILD [^\n]*\n(order-7@child-[^\n]* (total|ask) *\n){2}`, "list", "--parent", "order-7")
	b.want(t, cli.OK, `ID [^\n]*\n\S+ +approve +SCHEDULED \(manual\)[^\n]*\n`, "list", "--manual", "--waiting")
	b.want(t, cli.OK, `\{[^\n]*"manual":true,"parent_id":"order-7","child_name":"ask","detached":true[^\n]*\n`, "list", "--manual", "--output", "json")
	b.want(t, cli.OK, `ID [^\n]*\norder-7 [^\n]*\n`, "list", "--no-parent")
	for _, selectsAll := range []string{"--parent=", "--manual=false", "--no-parent=false"} {
		b.want(t, cli.Usage, `.*`, "cancel", "--all", "--function", "approve", selectsAll)
	}
	b.want(t, cli.OK, `1 task cancelled\n`, "cancel", "--all", "--parent", "order-7")
}
