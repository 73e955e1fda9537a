package commands

import (
	"context"
	"errors"
	"net"
	"os"
	"path/filepath"
	"slices"
	"strings"
	"time"

	"github.com/spf13/cobra"
	healthpb "google.golang.org/grpc/health/grpc_health_v1"

	"reparto/internal/cli"
	"reparto/internal/host/listen"
)

func newHealth() *cobra.Command {
	c := &caller{}
	var service, process string
	cmd := &cobra.Command{
		Use: "health [flags]", Short: "Check whether a balancer serves, for containers and scripts", Args: cobra.NoArgs, DisableFlagsInUseLine: true,
		Long: `health calls grpc.health.v1.Health and prints the status. Exit codes: 0 the
balancer serves, 1 it does not (it drains; or, with --service
reparto.v1.TaskService/Enqueue, its store fails), 3 no connection.`,
	}
	c.addFlags(cmd.Flags())
	cmd.Flags().StringVar(&service, "service", "", "check one service, such as reparto.v1.TaskService")
	cmd.Flags().StringVar(&process, "if-process", "", "on Linux: succeed without a check unless a process or "+
		"a running server has this `NAME`, for an image that also runs workers")
	local := cmd.Flags().Bool("local", false, "if a balancer with --local-health runs in this container, ask that one, without TLS or a token")
	cli.NoVariable(cmd.Flags(), "local")
	cmd.RunE = func(cmd *cobra.Command, _ []string) error {
		if socket, listens := localBalancer(*local); listens {
			c.balancer = cli.Peer{Target: "unix-abstract:" + socket[1:], Anonymous: true}
		} else if process != "" && !mayRun(process) {
			cmd.PrintErrf("not checked: no process is named %s\n", process)
			return nil
		}
		return c.with(cmd, func(ctx context.Context) error {
			resp, err := c.health.Check(ctx, &healthpb.HealthCheckRequest{Service: service})
			if err != nil {
				return err
			}
			if c.asJSON() {
				err = c.json(struct {
					Status string `json:"status"`
				}{resp.GetStatus().String()})
			} else {
				c.printf("%s\n", resp.GetStatus())
			}
			if err == nil && resp.GetStatus() != healthpb.HealthCheckResponse_SERVING {
				return cli.Exit(cli.Failed, errors.New("the balancer does not serve"))
			}
			return err
		})
	}
	return cmd
}

// localBalancer returns the name of listen.HealthSocket, and whether it is wanted and a balancer listens there.
func localBalancer(wanted bool) (socket string, listens bool) {
	socket, err := listen.HealthSocket()
	if !wanted || err != nil {
		return "", false
	}
	conn, err := net.DialTimeout("unix", socket, time.Second)
	if err != nil {
		return "", false
	}
	_ = conn.Close() // no data was sent on it
	return socket, true
}

// mayRun reports whether a process has this name or runs the server of this name, or the system does not list its
// processes.
func mayRun(name string) bool {
	const kept = 15                               // bytes of a name
	processes, _ := filepath.Glob("/proc/[0-9]*") // the pattern is valid
	return len(processes) == 0 || slices.ContainsFunc(processes, func(dir string) bool {
		comm, err := os.ReadFile(dir + "/comm")
		if err == nil && string(comm) == name[:min(len(name), kept)]+"\n" {
			return true
		}
		line, err := os.ReadFile(dir + "/cmdline")
		return err == nil && startsServer(strings.Split(string(line), "\x00"), name)
	})
}

// startsServer reports whether a command line is "reparto-balancer …" or "reparto balancer …", if the name is
// "balancer" or "reparto-balancer". The name of the process does not tell, since all servers are in the program reparto.
func startsServer(args []string, name string) bool {
	server := strings.TrimPrefix(name, "reparto-")
	if cli.IsFileOf(server, args[0]) {
		return true
	}
	program := filepath.Base(args[0])
	ours := strings.HasPrefix(program, "reparto") || program == "client" // not "ping balancer"
	return ours && len(args) > 1 && args[1] == server
}
