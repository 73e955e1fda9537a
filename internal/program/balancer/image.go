package balancer

import (
	"fmt"
	"os"
	"os/exec"
	"slices"
	"syscall"

	"reparto/internal/cli"
)

// workerPodVariable is set by the Helm chart for workers that run the command of their image. The chart can't see
// whether an image has its own command, or has inherited that of deploy/Dockerfile.
const workerPodVariable = "REPARTO_WORKER_POD"

// imageArguments are those of CMD in deploy/Dockerfile.
var imageArguments = []string{
	"--grpc", "0.0.0.0:9090", "--http", "0.0.0.0:8080", "--default-store", "file:/data/store",
	"--legacy-clients", "", "--legacy-workers", "",
}

// inheritedByWorker reports whether this process is the image's default command in a worker's pod. A balancer that
// a handler starts there has other arguments.
func inheritedByWorker(args []string) bool {
	return slices.Equal(args, imageArguments) && os.Getenv(workerPodVariable) == "true"
}

// becomeWorker replaces this process by the program worker. It returns an exit code if that fails.
func becomeWorker() int {
	path, err := exec.LookPath("worker")
	if err == nil {
		err = syscall.Exec(path, []string{"worker"}, os.Environ())
	}
	fmt.Fprintf(os.Stderr, "balancer: start the worker of this pod: %v: set worker.command in the chart\n", err)
	return cli.Failed
}
