package standin

import (
	"context"
	"errors"
	"fmt"
	"io"
	"io/fs"
	"net"
	"net/http"
	"net/url"
	"os"
	"strings"
	"syscall"
	"testing"
	"time"

	"google.golang.org/grpc/codes"
	"google.golang.org/grpc/status"

	"reparto/worker/internal/failure"
)

var errDeclined = errors.New("declined")

type apiError struct {
	Code     int
	hint     string
	Tags     []string
	Response *http.Response
}

func (e *apiError) Error() string { return fmt.Sprint("status ", e.Code, e.hint) }

func (e *apiError) Is(target error) bool {
	other, ok := target.(*apiError)
	return ok && other.Code == e.Code
}

type quota int

func (q quota) Error() string { return fmt.Sprint("quota ", int(q)) }

type list []error

func (l list) Error() string   { return "several" }
func (l list) Unwrap() []error { return l }

type loop struct{}

func (l loop) Error() string { return strings.Repeat("x", 1<<20) }
func (l loop) Unwrap() error { return l }

// answers describes how an error answers the questions that handlers ask.
func answers(err error) string {
	api, _ := errors.AsType[*apiError](err)
	if api != nil {
		api = &apiError{Code: api.Code, hint: api.hint, Tags: api.Tags}
	}
	q, _ := errors.AsType[quota](err)
	path, _ := errors.AsType[*fs.PathError](err)
	remote, isRemote := errors.AsType[net.Error](err)
	combined := failure.Combine(err)
	return fmt.Sprintf("%q %#v %d %v %v %v %v %v", err, api, q, path, isRemote && remote.Timeout(), status.Code(err),
		[]bool{
			errors.Is(err, errDeclined), errors.Is(err, io.EOF), errors.Is(err, fs.ErrNotExist), errors.Is(err, quota(3)),
			errors.Is(err, context.DeadlineExceeded), errors.Is(err, &apiError{Code: 402}), errors.Is(err, syscall.ENOENT),
		},
		[]any{combined.Reason, combined.Retry, combined.After, failure.TypeOf(err)})
}

func TestRebuild_AnswersLikeTheOriginal(t *testing.T) {
	_, missing := os.Open(t.TempDir() + "/missing")
	for name, err := range map[string]error{
		"sentinel":   errDeclined,
		"other text": errors.New("accepted"),
		"wrapped":    fmt.Errorf("charge: %w", errDeclined),
		"only text":  fmt.Errorf("charge: %v", errDeclined),
		"joined":     errors.Join(io.EOF, fmt.Errorf("%w and %w", quota(3), errDeclined)),
		"typed":      &apiError{Code: 402, hint: "pay", Tags: []string{"a"}},
		"other code": &apiError{Code: 503, Response: &http.Response{}},
		"no struct":  quota(4),
		"a list":     list{errDeclined, quota(3)},
		"file":       missing,
		"timeout":    &url.Error{Op: "Get", URL: "u", Err: context.DeadlineExceeded},
		"status":     fmt.Errorf("pay: %w", status.Error(codes.NotFound, "no such card")),
		"verdict":    failure.Wrap(quota(3), failure.Error{Reason: "QUOTA", Retry: failure.Yes, After: time.Second}),
	} {
		once := Rebuild(Save(err), nil).Err
		twice := Rebuild(Save(once), nil).Err
		if want := answers(err); answers(once) != want || answers(twice) != want {
			t.Errorf("%s:\n got %s\nthen %s\nwant %s", name, answers(once), answers(twice), want)
		}
	}
}

func TestCopy_Recognized_NeedsAMatchOfAllFields(t *testing.T) {
	for _, response := range []*http.Response{nil, {}} {
		c := Rebuild(Save(&apiError{Code: 402, Response: response}), nil)
		if errors.Is(c.Err, errDeclined) || c.Recognized() {
			t.Error("the copy is recognized without a match")
		}
		if _, ok := errors.AsType[*apiError](c.Err); !ok || c.Recognized() != (response == nil) {
			t.Errorf("with the response %v: it matches: %v; it is recognized: %v", response, ok, c.Recognized())
		}
	}
}

func TestSave_OddErrors_AreCutToASmallSize(t *testing.T) {
	for _, err := range []error{loop{}, (*apiError)(nil), &apiError{hint: strings.Repeat("\xff", 1<<20)}} {
		saved := Save(err)
		if got := Rebuild(saved, nil).Err.Error(); len(saved) > maxLen || got == "" || got != cutText(err) {
			t.Errorf("%T: %d bytes with the text %.40q", err, len(saved), got)
		}
	}
}

func TestOriginals_ManyErrors_KeepsThoseInUse(t *testing.T) {
	o, used, unused, saved := NewOriginals(nil), Place{Step: "used"}, Place{Step: "unused"}, Save(errDeclined)
	o.Keep(used, saved, errDeclined)
	o.Keep(unused, saved, errDeclined)
	for i := range 3 * maxOriginals {
		o.Keep(Place{Step: fmt.Sprint(i)}, saved, errDeclined)
		if o.Find(used, saved) == nil {
			t.Fatalf("the error in use is gone after %d others", i)
		}
	}
	if o.Find(unused, saved) != nil {
		t.Error("the unused error is still there")
	}
}

func TestOriginals_ErrorHasMoreThanItsCopy_ServesOnlyItsTask(t *testing.T) {
	o, err := NewOriginals(nil), &apiError{Response: &http.Response{}}
	o.Keep(Place{Task: "ann"}, Save(err), err)
	if o.Find(Place{Task: "ann"}, Save(err)) == nil || o.Find(Place{Task: "bob"}, Save(err)) != nil {
		t.Error("want it for Ann's task, and not for Bob's")
	}
}
