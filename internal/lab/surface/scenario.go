package main

import (
	"context"
	"errors"
	"fmt"
	"os"
	"os/exec"
	"path/filepath"
	"strings"
	"sync"
	"time"

	"reparto/internal/test/testkit/freeport"
)

// stepLimit is how long a line of a scenario may take on a busy machine.
const stepLimit = time.Minute

// stage is where a scene runs: a directory, an environment, and the programs in the background.
type stage struct {
	dir        string
	env        []string
	log        *os.File
	background sync.WaitGroup
	stop       context.CancelCauseFunc // ends the scene and its programs
}

// play runs a scenario with the programs in a directory, and returns what it has observed. Each
// line is a command for sh, in a copy of the directory "files" beside the scenario:
//
//	scene TITLE      begins a scene, which has a new copy and its own addresses
//	COMMAND          its exit code and the shape of its output are facts
//	usage COMMAND    likewise, for a command that may exit with 2; otherwise that is an error
//	table COMMAND    the place of each column in the tables that it prints is a fact
//	until COMMAND    is repeated until it succeeds
//	start COMMAND    runs until the scene ends
//
// $GRPC, $HTTP, $TEXT_CLIENTS, $TEXT_WORKERS and $UNUSED are free addresses on this machine.
func play(ctx context.Context, binaries, scenario string) (facts []string, err error) {
	text, err := os.ReadFile(scenario)
	if err != nil {
		return nil, err
	}
	scenes := strings.Split("\n"+string(text), "\nscene ")[1:]
	if len(scenes) == 0 {
		return nil, errors.New("it has no scene")
	}
	for _, scene := range scenes {
		title, lines, _ := strings.Cut(scene, "\n")
		observed, err := playScene(ctx, binaries, filepath.Join(filepath.Dir(scenario), "files"), linesOf([]byte(lines)))
		if err != nil {
			return nil, fmt.Errorf("scene %s: %w", title, err)
		}
		facts = append(facts, observed...)
	}
	return facts, nil
}

func playScene(ctx context.Context, binaries, files string, lines []string) (facts []string, err error) {
	s := &stage{}
	ctx, s.stop = context.WithCancelCause(ctx)
	defer s.close()
	if err := s.open(binaries, files); err != nil {
		return nil, err
	}
	for _, line := range lines {
		observed, err := s.step(ctx, line)
		if err != nil {
			log, _ := os.ReadFile(s.log.Name()) // it only adds to the error
			return nil, fmt.Errorf("%s: %w\n%s", line, err, log[max(len(log)-2000, 0):])
		}
		facts = append(facts, observed...)
	}
	return facts, nil
}

func (s *stage) open(binaries, files string) (err error) {
	if binaries, err = filepath.Abs(binaries); err != nil {
		return err
	}
	if s.dir, err = os.MkdirTemp("", "reparto-surface-"); err != nil {
		return err
	}
	if s.log, err = os.Create(filepath.Join(s.dir, "log")); err != nil {
		return err
	}
	s.env = []string{"PATH=" + binaries + string(os.PathListSeparator) + os.Getenv("PATH"), "HOME=" + s.dir}
	for _, names := range [][]string{{"GRPC", "REPARTO_BALANCER"}, {"HTTP"}, {"TEXT_CLIENTS"}, {"TEXT_WORKERS"}, {"UNUSED"}} {
		address, err := freeport.Find()
		if err != nil {
			return err
		}
		for _, name := range names {
			s.env = append(s.env, name+"="+address)
		}
	}
	return os.CopyFS(s.dir, os.DirFS(files))
}

// close ends the programs and deletes the directory. What fails there has no effect on the facts.
func (s *stage) close() {
	s.stop(nil)
	s.background.Wait()
	_ = s.log.Close()
	_ = os.RemoveAll(s.dir)
}

func (s *stage) command(ctx context.Context, line string) *exec.Cmd {
	c := exec.CommandContext(ctx, "sh", "-c", line)
	c.Dir, c.Env, c.Stderr, c.WaitDelay = s.dir, s.env, s.log, time.Second
	return c
}

func (s *stage) step(ctx context.Context, line string) (facts []string, err error) {
	limited, cancel := context.WithTimeout(ctx, stepLimit)
	defer cancel()
	verb, rest, _ := strings.Cut(line, " ")
	switch verb {
	case "#":
		return nil, nil
	case "start":
		s.background.Go(func() {
			if err := s.command(ctx, "exec "+rest).Run(); err != nil {
				s.stop(fmt.Errorf("%s: %w", rest, err))
			}
		})
		return nil, nil
	case "until":
		for s.command(limited, rest).Run() != nil {
			select {
			case <-limited.Done():
				return nil, context.Cause(limited)
			case <-time.After(50 * time.Millisecond):
			}
		}
		return nil, nil
	case "usage", "table":
		line = rest
	}
	c := s.command(limited, line)
	out, err := c.Output()
	if _, ended := errors.AsType[*exec.ExitError](err); err != nil && (!ended || limited.Err() != nil) {
		return nil, errors.Join(err, context.Cause(limited))
	}
	code := c.ProcessState.ExitCode()
	if code == 2 && verb != "usage" || code == 127 {
		return nil, fmt.Errorf("the command line is refused with exit code %d", code)
	}
	shapes := shapeOf(string(out))
	if verb == "table" {
		shapes = columnsOf(string(out))
		if len(shapes) == 0 {
			return nil, errors.New("the command prints no table")
		}
	}
	for _, shape := range append(shapes, fmt.Sprint("exit code ", code)) {
		facts = append(facts, line+": "+shape)
	}
	return facts, nil
}
