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
	"reparto/internal/host/heap"
	"reparto/internal/server/metrics"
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
		Disk:     defaultDisk(),
		Dispatch: dispatch.DefaultOptions(),
		API:      api.DefaultOptions(),
		RPC:      grpcport.DefaultOptions(),
		Legacy:   textport.DefaultOptions(),

		MeasuredSchedules: metrics.DefaultMaxSchedules,
		LegacyPrincipal:   defaultLegacyPrincipal,
		DrainTimeout:      defaultDrainTimeout,
	}
}

// Size sets the limits that are zero, except those that concern the whole heap.
func (o *Options) Size(l heap.Limits) {
	set := func(to *int, derived int) {
		if *to == 0 {
			*to = derived
		}
	}
	b := &o.Dispatch.Balance
	set(&o.RPC.Window, l.Window)
	set(&o.API.MaxEnqueueBytes, l.Enqueues)
	set(&o.RPC.MaxOutbox, l.Outbox)
	set(&o.Disk.Memory, l.Store)
	set(&o.Dispatch.MaxReads, l.Reads)
	set(&o.Dispatch.Output.MaxMemory, l.Output)
	set(&o.RPC.MaxStreams, l.Streams)
	b.BoundedByDisk = b.MaxDurableTasks == 0 // a number that was given is exact
	set(&b.MaxDurableTasks, l.DurableTasks)
	set(&b.MaxWarmTasks, l.DurableTasks)
	set(&b.MaxBytes, l.Tasks)
	set(&b.MaxFunctionQueuedBytes, min(l.FunctionTasks, b.MaxBytes))
	set(&b.MaxResident, l.Resident)
	set(&b.MaxKeptBytes, l.Kept)
}
