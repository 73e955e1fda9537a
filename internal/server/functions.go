package server

import (
	"context"
	"fmt"
	"time"

	"reparto/internal/api/limitform"
	"reparto/internal/core/task"
	"reparto/internal/host/smallfile"
)

// functionsInterval is how often the file of Options.Functions is checked for changes.
const functionsInterval = 200 * time.Millisecond

// functionsFile is the content of the file of Options.Functions.
type functionsFile struct {
	text   []byte
	limits map[string]task.FunctionLimits
}

func readFunctions(ctx context.Context, path string, shared bool) (f functionsFile, err error) {
	if f.text, err = smallfile.Read(ctx, path); err == nil {
		f.limits, err = limitform.ParseFile(path, f.text, shared)
	}
	return f, err
}

// CheckFunctions returns the text of a file for Options.Functions if it is valid.
func CheckFunctions(ctx context.Context, path string) ([]byte, error) {
	f, err := readFunctions(ctx, path, false)
	return f.text, err
}

// openFunctions reads the file of Options.Functions, if there is one.
func (s *Server) openFunctions(ctx context.Context) (err error) {
	if s.o.Functions == "" || s.restarted {
		return nil
	}
	if s.functions, err = readFunctions(ctx, s.o.Functions, s.o.sharesStore()); err != nil {
		return fmt.Errorf("--functions: %w", err)
	}
	if !smallfile.Again(s.o.Functions) {
		s.o.Functions = "" // a pipe can't change
	}
	return nil
}

// watchFunctions applies changes of the file until ctx ends.
func (s *Server) watchFunctions(ctx context.Context) {
	path := s.o.Functions
	if path == "" {
		return
	}
	smallfile.Watch(ctx, path, s.functions.text, functionsInterval, func(text []byte, err error) {
		var all map[string]task.FunctionLimits
		if err == nil {
			all, err = limitform.ParseFile(path, text, s.o.sharesStore())
		}
		if err != nil {
			s.o.Log.Error("the file of functions can't be used; the previous limits stay in force", "error", err)
			return
		}
		s.functions = functionsFile{text, all}
		s.dispatch.SetFileLimits(all)
		s.o.Log.Info("limits of functions changed", "file", path, "functions", len(all))
	})
}

func (o *Options) sharesStore() bool { return o.Cluster.Store != nil || InPostgres(o.Store) }
