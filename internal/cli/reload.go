package cli

import (
	"context"
	"fmt"
	"log/slog"
	"slices"
	"sync"

	"github.com/spf13/cobra"
	"github.com/spf13/pflag"

	"reparto/internal/host/smallfile"
)

// Reloader applies a changed configuration while a command runs.
type Reloader struct {
	// Running is the running command. It has a Config.
	Running *cobra.Command
	// Fresh returns a new instance of the command, and a function that applies the new
	// instance's flags. If that function fails, it must not have changed anything.
	Fresh func() (c *cobra.Command, apply func() error)
	// Reloadable names the flags that apply puts in force.
	Reloadable []string
	Log        *slog.Logger
}

// LogReloadable is Reloader.Reloadable for commands that need a restart for all other settings.
var LogReloadable = []string{"log-level"}

// LogReloader returns a Reloader for such a command. fresh returns a new instance of the
// command with its log flags.
func LogReloader(running *cobra.Command, flags *Log, log *slog.Logger, fresh func() (*cobra.Command, *Log)) *Reloader {
	return &Reloader{Running: running, Reloadable: LogReloadable, Log: log, Fresh: func() (*cobra.Command, func() error) {
		c, l := fresh()
		return c, func() error {
			flags.SetLevel(l)
			return nil
		}
	}}
}

// catchHangups keeps SIGHUP from ending the process, if line runs a command that reloads its configuration. The
// signal then waits for Reloader.Beside, however long the start takes. Other commands still end with their terminal.
// release may be called more than once.
func catchHangups(root *cobra.Command, line []string) (release func()) {
	c, _, err := root.Find(line)
	if err != nil || configOf(c.Flags()) == nil {
		return func() {}
	}
	configOf(c.Flags()).hangups, release = hangups()
	return release
}

// Beside calls do and returns its error. Until do returns, each SIGHUP reloads the
// configuration, and so does one that has arrived during the start. Systems without SIGHUP
// do not reload.
func (r *Reloader) Beside(ctx context.Context, do func(context.Context) error) error {
	c := configOf(r.Running.Flags())
	if c.empty {
		r.Log.Warn("the configuration file holds no key: all settings are defaults, or from flags and environment", "file", c.path)
	}
	waiting, end := context.WithCancel(ctx)
	var reloading sync.WaitGroup
	reloading.Go(func() {
		for {
			select {
			case <-c.hangups:
				r.Reload(waiting)
			case <-waiting.Done():
				return
			}
		}
	})
	defer reloading.Wait()
	defer end()
	return do(ctx)
}

// Reload reads the command line, the environment and the file again, and applies the
// settings that may change at run time. An invalid configuration is logged and changes
// nothing. The same holds for a file that has become empty, because it may be about to
// be written.
func (r *Reloader) Reload(ctx context.Context) {
	running := configOf(r.Running.Flags())
	c, apply := r.Fresh()
	acceptTypedForms(c)
	err := c.ParseFlags(running.args)
	var overrides []override
	if err == nil {
		overrides, err = resolve(ctx, c.Flags(), smallfile.ReadAgain)
	}
	if err == nil && configOf(c.Flags()).empty && !running.empty {
		err = fmt.Errorf("%s: holds no key, and each setting would go back to its default; write {} into it if that is meant", running.path)
	}
	if err == nil {
		err = apply()
	}
	if err != nil {
		r.Log.Error("the configuration was read again and is wrong: nothing has changed", "error", err)
		return
	}
	running.empty = configOf(c.Flags()).empty
	logOverrides(r.Log, overrides)
	changed := 0
	c.Flags().VisitAll(func(f *pflag.Flag) {
		before, now := running.values[f.Name], configOf(c.Flags()).values[f.Name]
		if before == now || !inFile(f) {
			return
		}
		changed++
		if !slices.Contains(r.Reloadable, f.Name) {
			r.Log.Warn("a changed key needs a restart", "key", f.Name, "running", running.shown(f.Name, before), "configured", running.shown(f.Name, now))
			return
		}
		running.mu.Lock()
		running.values[f.Name], running.origins[f.Name] = now, configOf(c.Flags()).origins[f.Name]
		running.mu.Unlock()
		r.Log.Info("a key has changed", "key", f.Name, "from", running.shown(f.Name, before), "to", running.shown(f.Name, now))
	})
	r.Log.Info("the configuration was read again", "file", running.path, "changed", changed)
}

// ConfigTable returns a Markdown table of a command's keys, for the documentation.
func ConfigTable(c *cobra.Command, reloadable []string) string {
	acceptTypedForms(c)
	table := "| key | default | reload | |\n|---|---|---|---|\n"
	c.Flags().VisitAll(func(f *pflag.Flag) {
		if !inFile(f) {
			return
		}
		again, def := "", f.DefValue
		if slices.Contains(reloadable, f.Name) {
			again = "yes"
		}
		if def != "" && def != "[]" {
			def = "`" + def + "`"
		} else {
			def = ""
		}
		_, usage := pflag.UnquoteUsage(&pflag.Flag{Usage: f.Usage, Value: f.Value})
		table += fmt.Sprintf("| `%s` | %s | %s | %s |\n", f.Name, def, again, usage)
	})
	return table
}
