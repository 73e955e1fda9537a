// Package runner runs the Go code of the guides for TestGuides, as runner.py and runner.ts do in their languages.
package runner

import (
	"context"
	"encoding/json"
	"errors"
	"fmt"
	"log"
	"os"
	"reflect"
	"testing"

	"golang.org/x/sync/errgroup"

	"reparto/client"
	"reparto/worker"
)

// Page is the code of a guide.
type Page struct {
	Functions map[string]any
	Handlers  worker.Handlers
	Options   worker.Options
}

// Pages has the guides by name. Each adds itself.
var Pages = map[string]Page{}

var control *client.Client

// Query returns a stand-in for a function of the reader, which the test answers.
func Query[T any](name string) func(context.Context, ...any) (T, error) {
	return func(ctx context.Context, args ...any) (T, error) {
		for i, arg := range args {
			if err, ok := arg.(error); ok {
				args[i] = err.Error()
			}
		}
		call := map[string]any{"name": name, "args": args}
		result, err := client.SubmitJSON[T](ctx, control, client.Task{Function: "own"}, call)
		if failed, ok := errors.AsType[*client.TaskError](err); ok {
			err = errors.New(failed.Message)
		}
		return result, err
	}
}

// Action is Query for a function without a result.
func Action(name string) func(context.Context, ...any) error {
	return func(ctx context.Context, args ...any) error {
		_, err := Query[any](name)(ctx, args...)
		return err
	}
}

type request struct {
	Name, Address string
	Args          []json.RawMessage
}

// session is the open page.
type session struct {
	page    Page
	client  *client.Client
	stop    context.CancelFunc
	working errgroup.Group
}

func (s *session) open(_ context.Context, _ worker.Task, r request) (_ any, err error) {
	*s = session{page: Pages[r.Name], stop: func() {}}
	s.client, err = client.Connect(r.Address)
	return nil, errors.Join(err, os.Setenv("REPARTO_BALANCER", r.Address))
}

func (s *session) work(context.Context, worker.Task) ([]byte, error) {
	ctx, stop := context.WithCancel(context.Background())
	s.stop = stop
	s.working.Go(func() error { return worker.Serve(ctx, "", s.page.Handlers, s.page.Options) })
	return nil, nil
}

func (s *session) close(context.Context, worker.Task) ([]byte, error) {
	s.stop()
	return nil, errors.Join(s.working.Wait(), s.client.Close())
}

// call gives a function the context and the client, and decodes its other arguments.
func (s *session) call(ctx context.Context, _ worker.Task, r request) (result any, err error) {
	function := reflect.ValueOf(s.page.Functions[r.Name])
	if !function.IsValid() {
		return nil, fmt.Errorf("the page has no function %s", r.Name)
	}
	var args []reflect.Value
	for parameter := range function.Type().Ins() {
		arg := reflect.New(parameter)
		switch target := arg.Interface().(type) {
		case *context.Context:
			*target = ctx
		case **client.Client:
			*target = s.client
		default:
			if err := json.Unmarshal(r.Args[0], target); err != nil {
				return nil, err
			}
			r.Args = r.Args[1:]
		}
		args = append(args, arg.Elem())
	}
	for _, value := range function.Call(args) {
		if value.Type() == reflect.TypeFor[error]() {
			err, _ = value.Interface().(error)
		} else {
			result = value.Interface()
		}
	}
	return result, err
}

// Main serves the test. With the arguments PAGE FILE, it runs the page's main function for main.go, or else its tests.
func Main() {
	address := os.Getenv("GUIDES_CONTROL")
	var err error
	control, err = client.Connect(address)
	if err != nil {
		log.Fatal(err)
	}
	if len(os.Args) == 3 {
		runFile(Pages[os.Args[1]], os.Args[2])
		return
	}
	var s session
	handlers := worker.Handlers{"open": worker.JSON(s.open), "work": s.work, "call": worker.JSON(s.call), "close": s.close}
	log.Fatal(worker.Serve(context.Background(), address, handlers, worker.Options{}))
}

func runFile(page Page, file string) {
	if file == "main.go" {
		page.Functions["main"].(func())()
		return
	}
	var tests []testing.InternalTest
	for name, function := range page.Functions {
		if test, ok := function.(func(*testing.T)); ok {
			tests = append(tests, testing.InternalTest{Name: name, F: test})
		}
	}
	os.Args = []string{os.Args[0], "-test.v"}
	testing.Main(nil, tests, nil, nil)
}
