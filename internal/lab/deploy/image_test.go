//go:build kubernetes

package deploy

import (
	"testing"

	"github.com/moby/buildkit/frontend/dockerfile/instructions"
)

func TestHelm_WorkerImageInheritsItsCommand_RunsTasks(t *testing.T) {
	n := &node{namespace: &namespace{t: t}, bin: buildPrograms(t)}
	r := render(t, "worker: {image: derived}")
	spec, stages := r.workers.Spec.Template.Spec, dockerfile(t)
	for _, instruction := range stages[len(stages)-1].Commands {
		if inherited, is := instruction.(*instructions.CmdCommand); is {
			spec.Containers[0].Command = inherited.CmdLine
		}
	}
	b := n.start(r.balancers.Spec.Template.Spec, []string{"0.0.0.0:9090", "127.0.0.1:0", "0.0.0.0:8080", "127.0.0.1:0"})
	address := b.WaitLine(`listening for gRPC.*"address":"(.*?)"`)[1]
	const stopsBalancer = "REPARTO_LEASE=invalid" // before it opens the image's ports and store
	w := n.start(spec, []string{"reparto-balancers:9090", address}, "PATH="+n.bin, stopsBalancer)
	if got := n.client(nil, pod{grpc: address}, "run", "sum", "1,2"); got != "3\n" {
		t.Error(got)
	}
	stop(t, w, b)
}
