package balancer

import (
	"github.com/spf13/pflag"

	"reparto/internal/cli"
	"reparto/internal/engine/scheduler"
	"reparto/internal/host/flagunit"
	"reparto/internal/server"
)

// addScheduleFlags defines the flags for schedules.
func (o *settings) addScheduleFlags(f *pflag.FlagSet, config *cli.Config) {
	s := &o.API.Scheduler
	f.StringVar(&o.Schedules, "schedules", "", "YAML file with schedules (see docs/guides/cron-jobs.md), read again when it changes")
	f.DurationVar(&s.Grace, "schedule-grace", scheduler.DefaultGrace, "how late a tick may be before the catch-up policy of its schedule decides about it")
	f.IntVar(&s.MaxSchedules, "max-schedules", scheduler.DefaultMaxSchedules, "schedules in total")
	flagunit.Size(f, &s.MaxBytes, "max-schedule-bytes", scheduler.DefaultMaxBytes, "bytes in the task of a schedule")
	config.Include("schedules", server.ReadSchedules)
}
