package server

import (
	"time"

	"reparto/internal/api"
	"reparto/internal/border/grpcport"
	"reparto/internal/border/textport"
	"reparto/internal/engine/cluster"
	"reparto/internal/engine/dispatch"
	"reparto/internal/engine/link"
	"reparto/internal/engine/payloads"
	"reparto/internal/server/metrics"
	"reparto/internal/store/file"
	"reparto/internal/store/postgres"
)

const (
	defaultDrainTimeout    = 30 * time.Second
	defaultLegacyPrincipal = "text"
)

// DefaultOptions collects the defaults of the packages that make up a balancer, for its flags.
func DefaultOptions() Options {
	return Options{
		Cluster:  Cluster{Name: postgres.DefaultCluster, Lease: cluster.DefaultLease, Connections: postgres.DefaultConnections},
		Link:     Link{Grace: link.DefaultGrace},
		Blobs:    Blobs{Min: payloads.DefaultMin, Max: payloads.DefaultMax},
		Disk:     file.Options{MinFree: file.DefaultMinFree, Checkpoints: file.DefaultCheckpoints, CheckpointLimit: file.DefaultCheckpointLimit},
		Dispatch: dispatch.DefaultOptions(),
		API:      api.DefaultOptions(),
		RPC:      grpcport.DefaultOptions(),
		Legacy:   textport.DefaultOptions(),

		MeasuredSchedules: metrics.DefaultMaxSchedules,
		LegacyPrincipal:   defaultLegacyPrincipal,
		DrainTimeout:      defaultDrainTimeout,
	}
}
