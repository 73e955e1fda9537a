package dispatch

import (
	"fmt"
	"time"
)

// Limits are the limits that the API layers check and announce. Options describes each.
type Limits struct {
	MaxPayload                                     int
	DefaultMaxAttempts                             int
	DefaultTimeout, MaxTimeout                     time.Duration
	DefaultTTL, MaxTTL                             time.Duration
	DefaultRetention, MaxRetention                 time.Duration
	Heartbeat, SendLimit                           time.Duration
	ReconnectWindow, ClaimWindow                   time.Duration
	KeepFor                                        time.Duration
	MaxQueuedTasks, MaxBytes                       int
	MaxFunctionQueuedTasks, MaxFunctionQueuedBytes int
	// RetentionIsSet means that the operator has chosen a retention; see task.Durable.DefaultRetention.
	RetentionIsSet bool
	// WorkersBy is when Options.WorkerWait ends.
	WorkersBy time.Time
	// Functions has the defaults that go before those above. It follows their changes.
	Functions Defaults
}

// Limits returns the limits in force.
func (d *Dispatcher) Limits() Limits {
	d.mu.Lock()
	defer d.mu.Unlock()
	o := &d.opt
	return Limits{
		MaxPayload: o.MaxPayload, DefaultMaxAttempts: o.DefaultMaxAttempts, Functions: d.limits.defaults.find,
		DefaultTimeout: o.DefaultTimeout, MaxTimeout: o.MaxTimeout, DefaultTTL: o.DefaultTTL, MaxTTL: o.MaxTTL,
		DefaultRetention: o.DefaultRetention, MaxRetention: o.MaxRetention, Heartbeat: o.Heartbeat, SendLimit: o.SendLimit,
		RetentionIsSet:  o.retentionIsSet(),
		ReconnectWindow: o.Balance.ReconnectWindow, ClaimWindow: o.ClaimWindow,
		KeepFor: o.Balance.KeepFor, WorkersBy: d.clock.real(d.state.WorkersBy()),
		MaxQueuedTasks: o.Balance.MaxQueuedTasks, MaxBytes: o.Balance.MaxBytes,
		MaxFunctionQueuedTasks: o.Balance.MaxFunctionQueuedTasks, MaxFunctionQueuedBytes: o.Balance.MaxFunctionQueuedBytes,
	}
}

// SetLimits applies the limits of o.Balance, except Aging. If any option in o is invalid,
// it changes nothing. Tasks that were accepted before are not affected.
func (d *Dispatcher) SetLimits(o Options) error {
	o, err := o.validate()
	if err != nil {
		return fmt.Errorf("dispatch options: %w", err)
	}
	d.mu.Lock()
	defer d.mu.Unlock()
	d.state.SetLimits(o.Balance)
	d.account.SetLimit(o.Balance.MaxMemory)
	d.opt.Balance = d.state.Options()
	return nil
}

func (o *Options) retentionIsSet() bool { return !o.retentionUnset || o.Balance.FailedRetention != 0 }
