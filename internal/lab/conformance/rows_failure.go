package conformance

import (
	"strings"

	"reparto/gen/reason"
	"reparto/internal/lab/conformance/script"
)

var failureRows = []Row{
	{"handler/error-type", "A failure has the type of the handler's error.", must, func(x *scene) {
		s := x.worker(script.Worker{})
		f := s.failed(s.do(script.Action{Do: "typed", Message: "no"}), crashReasons...)
		x.check(strings.HasSuffix(f.ErrorType, "ExamError"), "want the type ExamError, got {%v}", f)
	}},
	{"handler/snooze", "A snooze gives the task back with its time.", must, func(x *scene) {
		s := x.worker(script.Worker{})
		f := s.failed(s.do(script.Action{Do: "snooze", AfterMs: 1500}), reason.Cancelled)
		x.check(f.Retry && f.RetryAfterMs == 1500 && f.Stack == "" && f.ErrorType == "", "want retry after 1500 ms, without a stack or a type, got {%v}", f)
	}},
}
