package balancer

import (
	"context"
	"fmt"
	"os"
	"strings"

	"github.com/spf13/pflag"

	"reparto/internal/cli"
	"reparto/internal/cli/storetools"
	"reparto/internal/server"
	"reparto/internal/text/shell"
)

// addStoreFlags defines --store, and --default-store for the command lines of the image and the systemd unit.
func (o *settings) addStoreFlags(f *pflag.FlagSet, config *cli.Config) {
	f.StringVar(&o.Store, "store", "file:reparto-data", "where durable tasks are kept: file:DIRECTORY, postgres://HOST/DATABASE for several balancers, or memory: for as long as the balancer runs")
	f.StringVar(&o.defaultStore, "default-store", "", "for images and units: the file:DIRECTORY to use if no store is set; while it holds tasks, only the flag --store replaces it (docs/operate/configuration.md)")
	config.Redact("store", server.RedactStore)
	config.Redact("default-store", server.RedactStore)
	config.Settle(func(ctx context.Context) error {
		if err := o.chooseStore(ctx, f, config); err != nil {
			return err
		}
		if strings.TrimSpace(o.Store) == "" {
			return cli.Usagef("--store is empty: give file:DIRECTORY, postgres://HOST/DATABASE, " +
				"or memory:, which loses the jobs at a restart")
		}
		return nil
	})
}

// chooseStore decides between --default-store and the user's store. Up to 0.9.0, the image and the unit wrote to their
// directory although the user had set another store. So the directory stays in use while it holds tasks.
func (o *settings) chooseStore(ctx context.Context, f *pflag.FlagSet, config *cli.Config) error {
	if o.defaultStore == "" || config.Source("store") == cli.FromFlag {
		return nil
	}
	dir, isDirectory := strings.CutPrefix(o.defaultStore, "file:")
	if !isDirectory || dir == "" {
		return cli.Usagef("--default-store is %q; give file:DIRECTORY", server.RedactStore(o.defaultStore))
	}
	isConfigured := config.Source("store") != cli.FromDefault && o.Store != ""
	switch {
	case isConfigured && namesDirectory(o.Store, dir):
		return nil
	case !isConfigured && storetools.IsMoved(dir):
		return cli.Usagef("the tasks in %s have been moved to another store: name that store in REPARTO_STORE or in "+
			"the configuration file; --store %s would run the old copies again", dir, o.defaultStore)
	case isConfigured && storetools.Inspect(ctx, dir) != storetools.Occupied:
		return nil
	case isConfigured:
		o.unusedStore = o.Store
	}
	return config.SetDefault(f, "store", o.defaultStore)
}

// namesDirectory reports whether store is the directory dir, under any spelling or through a link.
func namesDirectory(store, dir string) bool {
	path, isDirectory := strings.CutPrefix(store, "file:")
	one, oneErr := os.Stat(path)
	other, otherErr := os.Stat(dir)
	return isDirectory && oneErr == nil && otherErr == nil && os.SameFile(one, other)
}

// warnOfMovedStore warns if the balancer is about to open a directory whose tasks another store has too.
func (o *settings) warnOfMovedStore() {
	dir, isDirectory := strings.CutPrefix(o.Store, "file:")
	if isDirectory && storetools.IsMoved(dir) {
		o.Log.Warn("the tasks of this store have been moved to another; their old copies here run again",
			"store", o.Store, "remedy", "unless you want that, stop the balancer, and give it the other store as --store")
	}
}

// warnOfUnusedStore logs the steps for moving, if chooseStore has kept the default store in place of the user's.
func (o *settings) warnOfUnusedStore() {
	if o.unusedStore == "" {
		return
	}
	const message = "the configured store is not used, because the default store still holds tasks or settings"
	configured := server.RedactStore(o.unusedStore)
	fields := []any{"store", o.Store, "configured", configured}
	const abandon = "to leave the tasks behind, give the store as the flag --store"
	if o.unusedStore == "memory:" {
		o.Log.Warn(message, append(fields, "remedy", abandon)...)
		return
	}
	command := "reparto store copy --move " + shell.Word(o.Store) + " " + shell.Word(configured)
	if o.Cluster.Name != defaults.Cluster.Name {
		command += " --cluster " + shell.Word(o.Cluster.Name)
	}
	run := "run the command"
	if configured != o.unusedStore {
		run += " with the real password"
	}
	remedy := fmt.Sprintf("stop the balancer, %s, and start the balancer again; or, %s", run, abandon)
	o.Log.Warn(message, append(fields, "remedy", remedy, "command", command)...)
}
